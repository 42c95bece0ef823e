#!/usr/bin/env python3
"""Prints Rust code that compiles only while the public API of a release is intact.

Run this once for each release, save the output as api_RELEASE.rs beside this script, and never edit it.

The code names every path, calls every function with its exact signature, builds every struct whose fields are all public, matches every
enum exhaustively, implements every trait, and requires every trait implementation and every value of a constant. Items with
#[doc(hidden)] count. The source is rustdoc's JSON output, which is unstable: this script reads the format of Rust 1.100.
"""

import argparse
import json
import os
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

Json = dict[str, Any]

# Not stable, or not for programs to name.
IGNORED_TRAITS = {"Drop", "Freeze", "StructuralPartialEq", "TrivialClone", "UnsafeUnpin"}
# The auto traits that programs depend on. A type that has them must keep them.
AUTO_TRAITS = {"Send", "Sync"}
# rustdoc gives the module that defines an item of another crate; programs must use the module that exports it.
EXPORTED = [
    (r"^core::alloc::\w+::", "std::alloc::"),
    (r"^core::panic::\w+::", "std::panic::"),
    (r"^core::net::\w+::", "std::net::"),
    (r"^core::ops::\w+::", "std::ops::"),
    (r"^core::iter::traits::\w+::", "std::iter::"),
    (r"^core::str::traits::", "std::str::"),
    (r"^core::num::nonzero::", "std::num::"),
    (r"^alloc::collections::.*::(\w+)$", r"std::collections::\1"),
    (r"^std::collections::hash::\w+::", "std::collections::"),
    (r"^(std|core|alloc)::io::\w+::", "std::io::"),
    (r"^std::(net|ffi|thread|time)::(error|tcp|os_str|join_handle)::", r"std::\1::"),
    (r"^std::os::fd::\w+::", "std::os::fd::"),
    (r"^(core|alloc)::", "std::"),
    (r"^clap_builder::(.*::)?(\w+)$", r"clap::\2"),
    (r"^(crossbeam_channel|parking_lot|rustls(?!::crypto))::.*::(\w+)$", r"\1::\2"),
    (r"^rustix::backend::io::errno::", "rustix::io::"),
    (r"^rustls_pki_types::(.*::)?(\w+)$", r"rustls::pki_types::\2"),
    (r"^serde_json::value::", "serde_json::"),
    (r"^serde_json::map::", "serde_json::"),
    (r"^std::option::Option$", "Option"),
    (r"^std::result::Result$", "Result"),
    (r"^std::(vec|string|boxed)::(Vec|String|Box)$", r"\2"),
    (r"^std::(clone|marker|cmp|default|convert)::(Clone|Copy|Send|Sync|Sized|(Partial)?(Eq|Ord)|Default|From|Into|AsRef)$", r"\2"),
    (r"^std::ops::(Fn|FnMut|FnOnce|Drop)$", r"\1"),
]


def rustdoc(checkout: Path, package: str) -> Json:
    flags = ["-Z", "unstable-options", "--output-format", "json", "--document-hidden-items"]
    command = ["cargo", "rustdoc", "--quiet", "--locked", "--package", package, "--lib", "--", *flags]
    target = checkout / "target" / "api"
    subprocess.run(command, cwd=checkout, env={**os.environ, "RUSTC_BOOTSTRAP": "1", "CARGO_TARGET_DIR": str(target)}, check=True)
    doc: Json = json.loads((target / "doc" / f"{package.replace('-', '_')}.json").read_text())
    return doc


def only(variant: Json | str) -> tuple[str, Any]:
    """The name and the content of a serialized Rust enum."""
    return (variant, None) if isinstance(variant, str) else next(iter(variant.items()))


class Crate:
    """The public items of one crate, by every path that reaches them."""

    def __init__(self, doc: Json, exported: dict[str, str]) -> None:
        self.doc = doc
        self.items: list[tuple[str, Json | None]] = []
        root = self.item(doc["root"])
        self.walk(root, root["name"])
        # From the path of a definition to the shortest public one; shared by all crates.
        self.exported = exported
        for path, item in sorted(self.items, key=lambda pair: -len(pair[0])):
            if item and str(item["id"]) in doc["paths"]:
                exported[self.definition(item["id"])] = path

    def item(self, number: int) -> Json:
        item: Json = self.doc["index"][str(number)]
        return item

    def definition(self, number: int) -> str:
        return "::".join(self.doc["paths"][str(number)]["path"])

    def walk(self, module: Json, path: str) -> None:
        for member in map(self.item, module["inner"]["module"]["items"]):
            kind, inner = only(member["inner"])
            name, item = member["name"], member
            if kind == "use":
                name, item = inner["name"], self.doc["index"].get(str(inner["id"]))
                if inner["is_glob"]:
                    self.walk(self.item(inner["id"]), path)
                    continue
            self.items.append((f"{path}::{name}", item))
            if item and "module" in item["inner"]:
                self.walk(item, f"{path}::{name}")

    def path(self, number: int) -> str:
        path = self.definition(number)
        if path in self.exported:
            return self.exported[path]
        if path.startswith("apexkv"):
            # A public type in a private module: programs get values of it, but cannot name it.
            return "_"
        for pattern, replacement in EXPORTED:
            path = re.sub(pattern, replacement, path)
        return path


class Syntax:
    """Writes types as source text. `this` stands for `Self`, and `elided` for a lifetime that is left out."""

    def __init__(self, crate: Crate, this: str = "Self", elided: str | None = None) -> None:
        self.crate, self.this, self.elided = crate, this, elided

    def lifetime(self, name: str | None) -> str | None:
        return self.elided or name if name in (None, "'_") else name

    def type(self, of: Json) -> str:
        kind, inner = only(of)
        match kind:
            case "primitive":
                return "!" if inner == "never" else inner
            case "generic":
                return self.this if inner == "Self" else inner
            case "resolved_path":
                return self.path(inner)
            case "tuple":
                return f"({', '.join(map(self.type, inner))}{',' * (len(inner) == 1)})"
            case "slice":
                return f"[{self.type(inner)}]"
            case "array":
                return f"[{self.type(inner['type'])}; {inner['len']}]"
            case "borrowed_ref":
                lifetime, target = self.lifetime(inner["lifetime"]), self.type(inner["type"])
                target = f"({target})" if " + " in target and target.startswith(("dyn ", "impl ")) else target
                return f"&{lifetime + ' ' if lifetime else ''}{'mut ' * inner['is_mutable']}{target}"
            case "impl_trait":
                return f"impl {self.bounds(inner)}"
            case "dyn_trait":
                parts = [self.path(one["trait"]) for one in inner["traits"]] + ([inner["lifetime"]] if inner["lifetime"] else [])
                return f"dyn {' + '.join(parts)}"
            case "function_pointer":
                return "fn" + Syntax(self.crate, self.this).call([one for _, one in inner["sig"]["inputs"]], inner["sig"]["output"])
            case "qualified_path":
                return f"<{self.type(inner['self_type'])} as {self.path(inner['trait'])}>::{inner['name']}"
        raise NotImplementedError(f"a type of kind {kind}")

    def call(self, inputs: list[Json], output: Json | None) -> str:
        return f"({', '.join(map(self.type, inputs))})" + (f" -> {self.type(output)}" if output else "")

    def path(self, of: Json) -> str:
        path = self.crate.path(of["id"])
        if not of["args"] or path == "_":
            return path
        kind, inner = only(of["args"])
        if kind == "parenthesized":
            return path + Syntax(self.crate, self.this).call(inner["inputs"], inner["output"])
        parts = []
        for kind, one in map(only, inner["args"]):
            parts.append(self.type(one) if kind == "type" else one["expr"] if kind == "const" else str(self.lifetime(one)))
        parts += [f"{one['name']} = {self.type(one['binding']['equality']['type'])}" for one in inner["constraints"]]
        return f"{path}<{', '.join(parts)}>" if parts else path

    def bounds(self, bounds: list[Json]) -> str:
        parts = []
        for kind, one in map(only, bounds):
            if kind != "use":
                parts.append(one if kind == "outlives" else "?" * (one["modifier"] == "maybe") + self.path(one["trait"]))
        return " + ".join(parts)

    def parameters(self, *generics: Json, more: tuple[str, ...] = ()) -> str:
        parts = list(more)
        for parameter in (one for each in generics for one in each["params"]):
            kind, inner = only(parameter["kind"])
            if kind == "const":
                parts.append(f"const {parameter['name']}: {self.type(inner['type'])}")
            elif kind == "lifetime":
                parts.append(parameter["name"])
            elif not inner["is_synthetic"]:
                parts.append(parameter["name"] + (f": {self.bounds(inner['bounds'])}" if inner["bounds"] else ""))
        return f"<{', '.join(sorted(parts, key=lambda part: part[0] != chr(39)))}>" if parts else ""

    def where(self, *generics: Json) -> str:
        predicates = [one["bound_predicate"] for each in generics for one in each["where_predicates"]]
        parts = []
        for one in predicates:
            lifetimes = ", ".join(parameter["name"] for parameter in one["generic_params"])
            parts.append(f"for<{lifetimes}> " * bool(lifetimes) + f"{self.type(one['type'])}: {self.bounds(one['bounds'])}")
        return f" where {', '.join(parts)}" if parts else ""


NO_GENERICS: Json = {"params": [], "where_predicates": []}


def applied(path: str, generics: Json) -> str:
    names = [parameter["name"] for parameter in generics["params"]]
    return f"{path}<{', '.join(names)}>" if names else path


def function(crate: Crate, callee: str, inner: Json, this: str = "Self", outer: Json = NO_GENERICS, more: tuple[str, ...] = ()) -> str:
    """A function with the same signature that calls this one."""
    syntax, inputs, output = Syntax(crate, this), inner["sig"]["inputs"], inner["sig"]["output"]
    types = [syntax.type(one) for _, one in inputs]
    result = syntax.type(output) if output else ""
    # What a method returns borrows from `self`; a free function must say so.
    if output and inputs and inputs[0][0] == "self" and types[0].startswith("&") and not types[0].startswith("&'"):
        borrowing = Syntax(crate, this, "'this").type(output)
        if borrowing != result:
            types[0], result, more = f"&'this {types[0][1:]}", borrowing, ("'this", *more)
    names = [chr(ord("a") + number) for number in range(len(types))]
    consts = [one["name"] for one in inner["generics"]["params"] if "const" in one["kind"]]
    turbofish = f"::<{', '.join(consts)}>" if consts else ""
    head = "const " * inner["header"]["is_const"] + "fn probe" + syntax.parameters(outer, inner["generics"], more=more)
    arguments = ", ".join(f"{name}: {type_}" for name, type_ in zip(names, types, strict=True))
    call, where = f"{callee}{turbofish}({', '.join(names)})", syntax.where(outer, inner["generics"])
    if re.search(r"(?<!')\b_\b", arguments + result):
        return f"{head}(){where} {{ let _ = |{arguments}| {{ let _: {result or '()'} = {call}; }}; }}"
    return f"{head}({arguments}){f' -> {result}' * bool(result)}{where} {{ {call} }}"


def constant(crate: Crate, path: str, type_: Json, value: str | None) -> str:
    check = f" const _: () = assert!({path} == {value});" if value and re.fullmatch(r"-?\d[\d_]*([iu]\w+)?", value) else ""
    return f"const _: {Syntax(crate).type(type_)} = {path};{check}"


def fields(crate: Crate, kind: Json | str) -> tuple[list[tuple[str, str]], bool]:
    """The names and types of the public fields, and whether there are others."""
    name, inner = only(kind)
    numbers = [] if inner is None else inner if name == "tuple" else inner["fields"]
    hidden = None in numbers or (isinstance(inner, dict) and inner["has_stripped_fields"])
    found = [crate.item(number) for number in numbers if number is not None]
    return [(one["name"], Syntax(crate).type(one["inner"]["struct_field"])) for one in found], hidden


def arm(crate: Crate, path: str, item: Json, kind: Json | str) -> str:
    """A match arm that names every field with its type, and checks the shape."""
    public, hidden = fields(crate, kind)
    rest = [".."] if hidden or "non_exhaustive" in item["attrs"] else []
    body = " ".join(f"let _: {type_} = f{number};" for number, (_, type_) in enumerate(public))
    pattern = [f"{name}: f{number}" for number, (name, _) in enumerate(public)]
    if only(kind)[0] == "tuple" and not rest:
        return f"{path}({', '.join(f'f{number}' for number in range(len(public)))}) => {{ {body} }}"
    if isinstance(kind, str) and not rest:
        return f"{path} => {{}}"
    return f"{path} {{ {', '.join(pattern + rest)} }} => {{ {body} }}"


def data_type(crate: Crate, path: str, item: Json) -> Iterator[str]:
    kind, inner = only(item["inner"])
    generics, this = inner["generics"], applied(path, inner["generics"])
    if kind == "struct":
        arms = [arm(crate, path, item, inner["kind"])] if fields(crate, inner["kind"]) != ([], True) else []
    else:
        variants = [crate.item(number) for number in inner["variants"]]
        arms = [arm(crate, f"{path}::{one['name']}", one, one["inner"]["variant"]["kind"]) for one in variants]
        arms += ["_ => {}"] * ("non_exhaustive" in item["attrs"])
        for one in variants:
            if discriminant := one["inner"]["variant"]["discriminant"]:
                yield f"const _: () = assert!({path}::{one['name']} as i128 == {discriminant['value']});"
    if arms:
        body = "".join(f"\n        {one}" for one in arms).replace("Self", this)
        yield f"fn probe{Syntax(crate).parameters(generics)}(value: {this}) {{ match value {{{body}\n    }} }}"
    traits: dict[tuple[str, str], list[str]] = {}
    for block in (crate.item(number)["inner"]["impl"] for number in inner["impls"]):
        if block["blanket_impl"] or block["is_negative"]:
            continue
        target = Syntax(crate, elided="'any").type(block["for"])
        more = ("'any",) * ("'any" in target)
        if block["trait"]:
            name = crate.definition(block["trait"]["id"]).rsplit("::", 1)[1]
            if name not in IGNORED_TRAITS and (name in AUTO_TRAITS or not block["is_synthetic"]):
                syntax = Syntax(crate, target, "'static")
                head = f"fn probe{syntax.parameters(block['generics'], more=more)}(_: &{target}){syntax.where(block['generics'])}"
                traits.setdefault((head, target), []).append(syntax.path(block["trait"]))
            continue
        for member in map(crate.item, block["items"]):
            member_kind, one = only(member["inner"])
            if member_kind == "function":
                yield function(crate, f"<{target}>::{member['name']}", one, target, block["generics"], more)
            else:
                yield constant(crate, f"{path}::{member['name']}", one["type"], one["value"])
    for (head, target), names in traits.items():
        lifetimes = ", ".join(sorted(set(re.findall(r"'(?!static)\w+", " ".join(names)))))
        types = re.findall(r"\b[A-Z]\b", " ".join(names))
        declared = ", ".join(filter(None, [lifetimes, f"X: {' + '.join(sorted(names))}", *types]))
        yield f"{head} {{ fn has<{declared}>() {{}} has::<{', '.join([target, *types])}>() }}"


def trait(crate: Crate, path: str, inner: Json) -> Iterator[str]:
    """An implementation with the required methods only, and a call of each method."""
    syntax, required = Syntax(crate), []
    for member in map(crate.item, inner["items"]):
        one = member["inner"]["function"]
        # A program can neither call nor override a method with a private type in its signature.
        if not set(re.findall(r'"id": (\d+)', json.dumps(one["sig"]))) <= crate.doc["paths"].keys():
            continue
        yield function(crate, f"X::{member['name']}", one, "X", more=(f"X: {path}",))
        if not one["has_body"]:
            arguments = ", ".join(f"{'self' if name == 'self' else '_'}: {syntax.type(type_)}" for name, type_ in one["sig"]["inputs"])
            result = f" -> {syntax.type(one['sig']['output'])}" if one["sig"]["output"] else ""
            required.append(f"\n        fn {member['name']}{syntax.parameters(one['generics'])}({arguments}){result} {{ unreachable!() }}")
    bounds = f" where Own<X>: {syntax.bounds(inner['bounds'])}" if inner["bounds"] else ""
    yield f"struct Own<X>(X); impl<X> {path} for Own<X>{bounds} {{{''.join(required)}\n    }}"
    if inner["is_dyn_compatible"]:
        yield f"fn probe(_: &dyn {path}) {{}}"


def probes(crate: Crate) -> Iterator[str]:
    for path, item in sorted(crate.items, key=lambda pair: pair[0]):
        kind, inner = only(item["inner"]) if item else ("use", {})
        yield f"use {path};"
        if item and kind != "module" and crate.path(item["id"]) != path:
            continue
        match kind:
            case "function":
                yield function(crate, path, inner)
            case "constant":
                yield constant(crate, path, inner["type"], inner["const"]["value"])
            case "static":
                yield f"fn probe() -> &'static {Syntax(crate).type(inner['type'])} {{ &{path} }}"
            case "type_alias":
                head = f"fn probe{Syntax(crate).parameters(inner['generics'])}"
                yield f"{head}(a: {applied(path, inner['generics'])}) -> {Syntax(crate).type(inner['type'])} {{ a }}"
            case "struct" | "enum":
                yield from data_type(crate, path, item or {})
            case "trait":
                yield from trait(crate, path, inner)
            case "module" | "use":
                pass
            case _:
                raise NotImplementedError(f"{path} is a {kind}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("checkout", type=Path, help="a checkout of the release")
    parser.add_argument("packages", nargs="+", metavar="package", help="the packages, each after those that it depends on")
    parser.add_argument("--extended", action="append", default=[], metavar="TYPE", help="a later release has added variants or fields")
    parser.add_argument("--after", action="append", default=[], type=Path, metavar="FILE", help="leave out what this earlier output has")
    arguments = parser.parse_args()
    earlier = "".join(path.read_text() for path in arguments.after)
    checkout, packages = arguments.checkout.resolve(), arguments.packages
    exported: dict[str, str] = {}
    crates = [Crate(rustdoc(checkout, package), exported) for package in packages]
    version, added = crates[0].doc["crate_version"], ", where it is new" * bool(earlier)
    print(f"//! The public API of {', '.join(packages)} in {version}{added}. Written by `generate.py`; do not edit.\n")
    for crate in crates:
        for path, item in crate.items:
            if item and path in arguments.extended:
                print(f"// A later release has extended {path}.")
                item["attrs"].append("non_exhaustive")
        for probe in probes(crate):
            if (code := f"const _: () = {{ {probe} }};") not in earlier:
                print(code)


if __name__ == "__main__":
    main()

"""Reads the injected bugs from the TOML files of this folder, and plants them in the text of the source files."""

import functools
import re
import tomllib
from dataclasses import dataclass
from pathlib import Path

FOUND = "$found"
TOKEN = re.compile(
    r"""
      //[^\n]*                            # a comment
    | b?r(?P<hashes>\#*)".*?"(?P=hashes)  # a raw string
    | b?"(?:\\.|[^"\\])*"                 # a string
    | b?'(?:\\.[^']*|[^'\\])'             # a character
    | \w+ | => | \S
    """,
    re.VERBOSE | re.DOTALL,
)


@dataclass(frozen=True)
class Replacement:
    file: str
    find: str
    replace: str


@dataclass(frozen=True)
class Bug:
    number: int
    suite: str
    what: str
    replacements: tuple[Replacement, ...]
    origin: str
    """The TOML file."""


@dataclass(frozen=True)
class Token:
    text: str
    start: int
    end: int
    is_layout: bool
    """Whether rustfmt adds or removes such a token, depending on the length of the line."""


@dataclass(frozen=True)
class Site:
    """The place in a file where a replacement goes."""

    bug: Bug
    replacement: Replacement
    start: int
    end: int


def load(root: Path) -> list[Bug]:
    bugs: dict[int, Bug] = {}
    for path in sorted(root.glob("tests/bugs/*.toml")):
        origin = str(path.relative_to(root))
        try:
            for table in tomllib.loads(path.read_text()).get("bug", []):
                parts = [table, *table.get("also", [])]
                edits = (Replacement(part.get("file", table["file"]), part["find"], part["replace"]) for part in parts)
                bug = Bug(table["number"], table["suite"], table["what"], tuple(edits), origin)
                if bug.number in bugs:
                    raise SystemExit(f"{origin}: {bugs[bug.number].origin} has a bug {bug.number} already")
                if not all(f"planted({bug.number})" in edit.replace for edit in bug.replacements):
                    raise SystemExit(f"{origin}: a `replace` of bug {bug.number} lacks `planted({bug.number})`")
                bugs[bug.number] = bug
        except tomllib.TOMLDecodeError as error:
            raise SystemExit(f"{origin}: {error}") from error
        except KeyError as key:
            raise SystemExit(f"{origin}: a bug lacks {key}") from key
    return [bugs[number] for number in sorted(bugs)]


@functools.cache
def tokenize(code: str) -> list[Token]:
    """The tokens of Rust code, without its comments."""
    tokens: list[Token] = []
    open_braces: list[bool] = []
    for match in TOKEN.finditer(code):
        text = match[0]
        if text.startswith("//"):
            continue
        if text == "{":
            # The body of a closure or of a match arm.
            is_layout = bool(tokens) and tokens[-1].text in ("|", "=>")
            open_braces.append(is_layout)
        elif text == "}":
            is_layout = open_braces.pop() if open_braces else False
        else:
            is_layout = text in (",", ";")
        tokens.append(Token(re.sub(r"\\\n|\s", "", text), match.start(), match.end(), is_layout))
    return tokens


def matches(source: str, find: str) -> list[tuple[int, int]]:
    """The start and the end of each piece of `source` that is `find`, however the two are formatted."""
    tokens = tokenize(source)
    positions = [at for at, token in enumerate(tokens) if not token.is_layout]
    texts = [tokens[at].text for at in positions]
    wanted = [token.text for token in tokenize(find) if not token.is_layout]
    spans = []
    for first in range(len(texts)):
        if texts[first : first + len(wanted)] != wanted:
            continue
        start = positions[first]
        end = close_bodies(tokens, start, positions[first + len(wanted) - 1] + 1)
        if find.rstrip().endswith(";"):
            if end == len(tokens) or tokens[end].text != ";":
                continue
            end += 1
        spans.append((tokens[start].start, tokens[end - 1].end))
    return spans


def close_bodies(tokens: list[Token], start: int, end: int) -> int:
    """Moves `end` past the braces that follow it at once and close a body that opens in `tokens[start:end]`."""
    layout = [token.text for token in tokens[start:end] if token.is_layout]
    unclosed = layout.count("{") - layout.count("}")
    for at in range(end, len(tokens)):
        if unclosed <= 0 or not tokens[at].is_layout:
            break
        if tokens[at].text == "}":
            unclosed -= 1
            end = at + 1
    return end


def conflicts(one: Site, other: Site) -> bool:
    """Whether two sites overlap, other than by one being within the `$found` of the other."""
    if one.replacement.file != other.replacement.file or one.end <= other.start or other.end <= one.start:
        return False
    return not any(
        outer.start <= inner.start and inner.end <= outer.end and FOUND in outer.replacement.replace
        for outer, inner in ((one, other), (other, one))
    )


def render(source: str, start: int, end: int, sites: list[Site]) -> str:
    """`source[start:end]` with the replacements of `sites`, which are sorted by their start, the outer ones first."""
    if not sites:
        return source[start:end]
    site, *rest = sites
    found = render(source, site.start, site.end, [other for other in rest if other.start < site.end])
    replaced = re.sub(r"\bplanted\(", "crate::bugbank::planted(", site.replacement.replace).replace(FOUND, found)
    after = render(source, site.end, end, [other for other in rest if other.start >= site.end])
    return source[start : site.start] + replaced + after


def plant(root: Path, bugs: list[Bug]) -> tuple[dict[str, str], dict[int, list[str]]]:
    """Returns the new text of each file that gets a bug, and what is wrong with each bug that is left out."""
    files = {replacement.file for bug in bugs for replacement in bug.replacements}
    sources = {file: (root / file).read_text() for file in files if (root / file).is_file()}
    sites: list[Site] = []
    misfits: dict[int, list[str]] = {}
    for bug in bugs:
        for replacement in bug.replacements:
            spans = matches(sources.get(replacement.file, ""), replacement.find)
            if len(spans) == 1:
                site = Site(bug, replacement, *spans[0])
                problems = [f"overlaps that of bug {other.bug.number}" for other in sites if conflicts(site, other)]
                sites.append(site)
            else:
                problems = [f"matches {len(spans)} times"]
            for problem in problems:
                text = f"{bug.origin}: bug {bug.number}: in {replacement.file}, `{replacement.find}` {problem}"
                misfits.setdefault(bug.number, []).append(text)
    sites = [site for site in sites if site.bug.number not in misfits]
    sites.sort(key=lambda site: (site.start, -site.end, FOUND not in site.replacement.replace))
    planted = {
        file: render(source, 0, len(source), [site for site in sites if site.replacement.file == file])
        for file, source in sources.items()
    }
    return planted, misfits

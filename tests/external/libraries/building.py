"""Downloads the pinned libraries for Java and Go, and builds the programs of libraries.py: building.py DIR lints their sources."""

import json
import os
import re
import shutil
import sys
from dataclasses import dataclass
from pathlib import Path

from processes import Command, Failure, output, require_programs, run_main

HERE = Path(__file__).resolve().parent
JAVA_APPLICATIONS = ["spring", "redisson", "jedis", "jetcd"]
DEPENDENCY_PLUGIN = "org.apache.maven.plugins:maven-dependency-plugin:3.11.0"
# In Kubernetes' helper for tests, this expression is the address of the etcd that the helper has started.
EMBEDDED_ETCD = "e.Server.Cluster().ClientURLs()"


@dataclass(frozen=True)
class Package:
    """A package of Go with tests."""

    module: str
    folder: str = "."


def go(folder: Path, *args: object) -> str:
    require_programs({"go": "install Go 1.27 from https://go.dev/dl"})
    return output(["go", "-C", folder, *args], timeout=None)


def go_program(build: Path, name: str) -> Path:
    program = build / f"go-{name}"
    go(HERE / "go", "build", "-o", program, f"./{name}")
    return program


def go_tests(build: Path, package: Package) -> Path:
    """Compiles the tests in a copy of their module. The program must run in its own folder."""
    copy = build / package.module.replace("/", "_")
    if not copy.exists():
        source = json.loads(go(build, "mod", "download", "-json", package.module))["Dir"]
        unfinished = build / "unfinished"
        shutil.rmtree(unfinished, ignore_errors=True)
        output(["cp", "--recursive", "--no-preserve=mode", source, unfinished])
        # Such a line names a neighbouring folder of the module's repository.
        requirements = unfinished / "go.mod"
        requirements.write_text(re.sub(r"^replace \S+ => \.\./\S*$", "", requirements.read_text(), flags=re.MULTILINE))
        unfinished.rename(copy)
    if package.module.startswith("k8s.io/"):
        redirect_kubernetes(copy / package.folder / "testserver/test_server.go")
    program = copy / package.folder / "suite.test"
    go(copy / package.folder, "test", "-mod=mod", "-c", "-vet=off", "-o", program)
    return program


def redirect_kubernetes(helper: Path) -> None:
    shutil.copy(HERE / "go/testserver/node.go", helper.parent)
    text = helper.read_text()
    if EMBEDDED_ETCD not in text:
        raise Failure(f"{helper} lacks {EMBEDDED_ETCD}")
    if "ServerUnderTest" not in text:
        helper.write_text(text.replace(EMBEDDED_ETCD, f"ServerUnderTest(t, {EMBEDDED_ETCD})"))


def java_program(build: Path, name: str) -> Command:
    require_programs({"javac": "install a JDK 25 or later", "mvn": "install Maven 3.10"})
    pom = HERE / "java" / name / "pom.xml"
    jars = build / f"{name}.classpath"
    if not jars.exists() or jars.stat().st_mtime < pom.stat().st_mtime:
        jars.unlink(missing_ok=True)
        goal = f"{DEPENDENCY_PLUGIN}:build-classpath"
        output(["mvn", "--batch-mode", "--quiet", "--file", pom, goal, f"-Dmdep.outputFile={jars}"], timeout=None)
    classes = build / f"{name}-classes"
    sources = [HERE / "java/common/Checks.java", pom.with_name("Application.java")]
    # The two kinds of warnings that are left out concern the libraries' jars.
    flags = ["--release", "25", "-Xlint:all,-path,-classfile", "-Werror", "-proc:none"]
    output(["javac", *flags, "-cp", jars.read_text(), "-d", classes, *sources])
    quiet = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn"]
    return ["java", *quiet, "-cp", f"{classes}{os.pathsep}{jars.read_text()}", f"{name}.Application"]


def lint() -> None:
    if len(sys.argv) != 2:
        raise Failure("usage: building.py DIR")
    build = Path(sys.argv[1]).resolve()
    build.mkdir(parents=True, exist_ok=True)
    # Vetting needs only the types of the libraries.
    go(HERE / "go", "vet", "-gcflags=all=-N -l -dwarf=false", "./...")
    if unformatted := output(["gofmt", "-l", HERE / "go"]):
        raise Failure(f"run gofmt -w on {unformatted}")
    for name in JAVA_APPLICATIONS:
        java_program(build, name)


if __name__ == "__main__":
    run_main(lint)

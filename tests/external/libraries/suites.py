"""Runs the test suites of libraries on Redis or etcd, and on ApexKV. differences.txt must explain each further failure."""

import json
import re
import subprocess
from argparse import Namespace
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from pathlib import Path

from building import HERE, Package
from deployment import Access, Deployment
from processes import HOST, Failure, Scratch
from resp import call

# The suites know no other port.
PORT = 6379
ASYNQ = "github.com/hibiken/asynq@v0.26.0"
RUEIDIS = "github.com/redis/rueidis@v1.0.80"
REPORT = "report.json"


@dataclass(frozen=True)
class Suite:
    package: Package
    # So many must pass on the reference. A few tests depend on timing.
    tests_min: int
    flags: Sequence[str] = ()
    environment: Mapping[str, str] = field(default_factory=dict)
    starts_its_servers: bool = False


GINKGO = ["-test.run=^TestGinkgoSuite$", "--ginkgo.label-filter=!NonRedisEnterprise", f"--ginkgo.json-report={REPORT}"]
# These files need further servers, and wait minutes for them.
GINKGO += ["--ginkgo.no-color", *(f"--ginkgo.skip-file={name}" for name in ("osscluster", "sentinel_test", "ring_test"))]
SUITES = {
    "go-redis": Suite(Package("github.com/redis/go-redis/v9@v9.24.1"), 530, GINKGO, {"RE_CLUSTER": "true", "REDIS_VERSION": "7.4"}),
    "asynq": Suite(Package(ASYNQ), 120),
    "asynq-rdb": Suite(Package(ASYNQ, "internal/rdb"), 120),
    "rueidis": Suite(Package(RUEIDIS), 1, ["-test.run=^TestSingleClientIntegration$"]),
    "rueidislock": Suite(Package(RUEIDIS, "rueidislock"), 100),
    "rueidisaside": Suite(Package("github.com/redis/rueidis/rueidisaside@v1.0.74"), 10),
    "kubernetes": Suite(Package("k8s.io/apiserver@v0.38.0", "pkg/storage/etcd3"), 450, starts_its_servers=True),
}


def results_of(suite: Suite, program: Path, log: Path, environment: Mapping[str, str]) -> dict[str, bool]:
    """Runs a suite, and returns whether each test has passed. A test with subtests counts only if it fails by itself."""
    report = program.with_name(REPORT)
    report.unlink(missing_ok=True)
    variables = [f"{name}={value}" for name, value in {**suite.environment, **environment}.items()]
    with log.open("w") as file:
        command = ["env", *variables, str(program), "-test.v", "-test.timeout=30m", *suite.flags]
        subprocess.run(command, cwd=program.parent, stdout=file, stderr=file, check=False)
    if report.exists():
        specs = [spec for spec in json.loads(report.read_text())[0]["SpecReports"] if spec["State"] not in ("skipped", "pending")]
        results: dict[str, bool] = {}
        for spec in specs:
            name = " ".join([*(spec["ContainerHierarchyTexts"] or []), spec["LeafNodeText"]])
            results[name] = results.get(name, True) and spec["State"] == "passed"
        return results
    # Some names contain the time of the run.
    text = re.sub(r"\(\w{3}_\w{3}_+\d+_[\d:]+_\w+_\d{4}\)", "", log.read_text(errors="replace"))
    results = {name: verdict == "PASS" for verdict, name in re.findall(r"--- (PASS|FAIL): (\S+)", text)}

    def is_explained_by_subtests(name: str) -> bool:
        subtests = [passed for other, passed in results.items() if other.startswith(f"{name}/")]
        return bool(subtests) and all(subtests) == results[name]

    return {name: passed for name, passed in results.items() if not is_explained_by_subtests(name)}


def on_reference(scratch: Scratch, suite: Suite, program: Path, log: Path, options: Namespace) -> dict[str, bool]:
    if not suite.starts_its_servers:
        flags = ["--bind", HOST, "--port", PORT, "--dir", scratch.new_folder("redis"), "--save", "", "--enable-debug-command", "yes"]
        scratch.start([options.reference, *flags])
        scratch.wait_for("Redis", lambda: call(PORT, [["PING"]]))
    return results_of(suite, program, log, {})


def on_apexkv(scratch: Scratch, suite: Suite, program: Path, log: Path, options: Namespace) -> dict[str, bool]:
    server = options.bin / "apexkv"
    if not suite.starts_its_servers:
        Deployment(scratch, server, Access.OPEN, has_slow_disks=False).start_proxy(PORT)
    results = results_of(suite, program, log, {"APEXKV_SERVER": str(server)})
    for process in scratch.processes:
        process.has_finished()
    return results


def known_differences(suite: str) -> list[str]:
    """Returns patterns for the names of tests."""
    lines = [line.split(" | ") for line in (HERE / "differences.txt").read_text().splitlines() if line and not line.startswith("#")]
    return [pattern for name, patterns, _reason in lines if name == suite for pattern in patterns.split("; ")]


def compare(scratch: Scratch, name: str, program: Path, options: Namespace) -> bool:
    suite = SUITES[name]
    log = options.build / f"{name}.log"
    expected = on_reference(scratch, suite, program, options.build / f"{name}-reference.log", options)
    scratch.kill_all()
    passing = [test for test, passed in expected.items() if passed]
    if len(passing) < suite.tests_min:
        raise Failure(f"only {len(passing)} tests of {name} pass on the reference; see the logs in {options.build}")
    found = on_apexkv(scratch, suite, program, log, options)
    differing = [test for test in passing if not found.get(test)]
    patterns = known_differences(name)
    unexplained = [test for test in differing if not any(fnmatchcase(test, pattern) for pattern in patterns)]
    print(f"{name}: of {len(expected)} tests, {len(passing)} pass on the reference, and {len(passing) - len(differing)} of those on ApexKV")
    for test in unexplained:
        print(f"  UNEXPLAINED, see {log}: {test}")
    for pattern in patterns:
        if not any(fnmatchcase(test, pattern) for test in differing):
            print(f"  no difference in this run: {pattern}")
    return not unexplained

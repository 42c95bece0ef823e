"""Evaluates the unchanged alert rules on scraped metrics.

The rules wait for minutes or a day, so promtool gets a few scrapes in a loop. Counters keep their rate, and timestamps their age.
"""

import json
import re
from dataclasses import dataclass
from pathlib import Path

from processes import output

ROOT = Path(__file__).resolve().parents[3]
RULES = ROOT / "src/deploy/alerts.yaml"
# The number of samples in each of the two phases: health and failure.
STEPS = 60
# Prometheus takes a series for absent after five minutes.
STEP_SECONDS_MAX = 240


@dataclass(frozen=True)
class Scrape:
    at: float
    values: dict[str, float]


def prolong(series: str, scrapes: list[Scrape], seconds: range) -> list[str]:
    """The values of a series at these times."""
    first, last = scrapes[0], scrapes[-1]
    values = []
    for step, second in enumerate(seconds):
        current = scrapes[step % len(scrapes)]
        value = current.values.get(series)
        if value and "_timestamp_seconds{" in series:
            value += second - current.at
        elif value is not None and first is not last and re.search(r"_(total|bucket)\{", series):
            start = first.values.get(series, 0)
            rate = max(last.values.get(series, 0) - start, 0) / (last.at - first.at)
            value = start + rate * (second - seconds.start)
        values.append("stale" if value is None else f"{value:.3f}")
    return values


def expect_alert(folder: Path, healthy: Scrape, failing: list[Scrape], selector: str, seconds: int) -> None:
    """No alert may fire on the healthy cluster. After the failure has lasted for `seconds`, the selected alert must fire."""
    step = min(seconds // STEPS, STEP_SECONDS_MAX)
    before = range(0, STEPS * step, step)
    after = range(before.stop, before.stop + seconds, step)
    inputs = [
        {"series": series, "values": " ".join(prolong(series, [healthy], before) + prolong(series, failing, after))}
        for series in sorted({series for one in [healthy, *failing] for series in one.values})
    ]
    silent = {"expr": 'ALERTS{alertstate="firing"}', "eval_time": f"{before[-1]}s", "exp_samples": []}
    fires = {
        "expr": f'group(ALERTS{{alertstate="firing",{selector}}})',
        "eval_time": f"{after[-1]}s",
        "exp_samples": [{"labels": "{}", "value": 1}],
    }
    test = {"interval": f"{step}s", "input_series": inputs, "promql_expr_test": [silent, fires]}
    file = folder / "rules-test.json"
    file.write_text(json.dumps({"rule_files": [str(RULES)], "evaluation_interval": f"{step}s", "tests": [test]}))
    output(["promtool", "test", "rules", file])

"""The plots, each as one SVG that needs nothing else: lines for growth.py, and bars for compare.py.

They have no background, and their greys and colours can be read on a light page and on a dark one.
"""

import math
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple
from xml.sax.saxutils import escape

GREY = "#7f7f7f"
# Colour and marker, so that readers need not tell the colours apart.
STYLES = {"set": ("#d97706", "circle"), "get": ("#3b82f6", "square")}
WIDTH, HEIGHT = 960, 320
LEFT, TOP, BOTTOM, RIGHT = 50, 66, 264, 16
# Between the edge of a panel and the first and last marker.
MARGIN = 16
BAR_COLOURS = ("#d97706", "#eab308", "#9ca3af", "#3b82f6", "#8b5cf6", "#10b981")
BAR_COLUMNS, BAR_PITCH, BAR_LABEL_WIDTH, BAR_VALUE_WIDTH = 3, 17, 150, 46

Point = tuple[float, float, float, float]


class Panel:
    """One set of axes. `lines` has for each operation the points (x, lowest, median, highest); `names` labels some values of x."""

    def __init__(
        self, title: str, axis: str, lines: Mapping[str, Sequence[Point]], names: Mapping[float, str], logarithmic: bool = False
    ) -> None:
        self.title, self.axis, self.lines, self.names, self.logarithmic = title, axis, lines, names, logarithmic
        self.left = self.right = 0.0
        self.xs = sorted({x for points in lines.values() for x, *_ in points})
        values = [value for points in lines.values() for _, *rest in points for value in rest]
        self.bottom, self.top, self.ticks = decades(values) if logarithmic else steps(values)

    def x(self, value: float) -> float:
        first, last = math.log(self.xs[0]), math.log(self.xs[-1])
        share = (math.log(value) - first) / (last - first) if last > first else 0.5
        return self.left + MARGIN + share * (self.right - self.left - 2 * MARGIN)

    def y(self, value: float) -> float:
        if self.logarithmic:
            share = math.log(max(value, self.bottom) / self.bottom) / math.log(self.top / self.bottom)
        else:
            share = value / self.top
        return BOTTOM - share * (BOTTOM - TOP)

    def draw(self, left: float, right: float) -> Iterator[str]:
        """The SVG elements of this panel between two edges."""
        self.left, self.right = left + LEFT, right - RIGHT
        yield text(self.left, TOP - 14, self.title, weight="bold", size=13)
        for value in self.ticks:
            yield line(self.left, self.y(value), self.right, self.y(value), GREY, 1 if value == self.bottom else 0.3)
            yield text(self.left - 6, self.y(value) + 4, short(value), anchor="end")
        for value in self.xs:
            yield line(self.x(value), BOTTOM, self.x(value), BOTTOM + 4, GREY)
            if value in self.names:
                yield text(self.x(value), BOTTOM + 19, self.names[value], anchor="middle")
        yield text((self.left + self.right) / 2, BOTTOM + 40, self.axis, anchor="middle")
        for operation, points in self.lines.items():
            yield from self.draw_line(operation, sorted(points))

    def draw_line(self, operation: str, points: Sequence[Point]) -> Iterator[str]:
        colour, shape = STYLES[operation]
        path = " ".join(f"{self.x(x):.1f},{self.y(middle):.1f}" for x, _, middle, _ in points)
        yield f'<polyline points="{path}" fill="none" stroke="{colour}" stroke-width="2"/>'
        for x, lowest, middle, highest in points:
            if highest > lowest:
                yield line(self.x(x), self.y(lowest), self.x(x), self.y(highest), colour)
            yield marker(self.x(x), self.y(middle), colour, shape)


def decades(values: Sequence[float]) -> tuple[float, float, list[float]]:
    """Bottom, top and ticks of a logarithmic axis."""
    first = math.floor(math.log10(max(min(values), 1)))
    last = max(math.ceil(math.log10(max(values))), first + 1)
    return 10 ** first, 10 ** last, [10 ** power for power in range(first, last + 1)]


def steps(values: Sequence[float]) -> tuple[float, float, list[float]]:
    """Bottom, top and ticks of an axis that begins at 0: at most six steps of a round size."""
    highest = max(max(values), 1)
    size = next(size for power in range(20) for size in (10 ** power, 2 * 10 ** power, 5 * 10 ** power) if size * 6 >= highest)
    count = math.ceil(highest / size)
    return 0, count * size, [step * size for step in range(count + 1)]


def short(value: float) -> str:
    for unit, name in ((1_000_000, "M"), (1_000, "k")):
        if value >= unit:
            return f"{value / unit:g}{name}"
    return f"{value:g}"


def text(x: float, y: float, content: str, anchor: str = "start", weight: str = "normal", size: int = 12) -> str:
    return (f'<text x="{x:.1f}" y="{y:.1f}" text-anchor="{anchor}" font-weight="{weight}" font-size="{size}" fill="{GREY}">'
            f"{escape(content)}</text>")


def line(x1: float, y1: float, x2: float, y2: float, colour: str, opacity: float = 1) -> str:
    return f'<line x1="{x1:.1f}" y1="{y1:.1f}" x2="{x2:.1f}" y2="{y2:.1f}" stroke="{colour}" stroke-opacity="{opacity}"/>'


def marker(x: float, y: float, colour: str, shape: str) -> str:
    if shape == "circle":
        return f'<circle cx="{x:.1f}" cy="{y:.1f}" r="4" fill="{colour}"/>'
    return f'<rect x="{x - 3.5:.1f}" y="{y - 3.5:.1f}" width="7" height="7" fill="{colour}"/>'


def legend() -> Iterator[str]:
    x = LEFT
    for operation, (colour, shape) in STYLES.items():
        yield f'<line x1="{x}" y1="18" x2="{x + 28}" y2="18" stroke="{colour}" stroke-width="2"/>'
        yield marker(x + 14, 18, colour, shape)
        yield text(x + 34, 22, operation.upper(), size=13)
        x += 84
    yield text(x, 22, "operations per second: medians, and from the slowest to the fastest run", size=13)


def document(title: str, height: int, elements: Iterable[str]) -> str:
    opening = (f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {height}" width="{WIDTH}" height="{height}" role="img"'
               ' font-family="system-ui, -apple-system, Segoe UI, Helvetica, Arial, sans-serif">')
    return "\n".join([opening, f"<title>{escape(title)}</title>", *elements, "</svg>", ""])


def svg(panels: Sequence[Panel]) -> str:
    """Panels of lines, side by side."""
    parts, width = list(legend()), WIDTH / len(panels)
    for position, panel in enumerate(panels):
        parts += panel.draw(position * width, (position + 1) * width)
    return document("Operations per second as keys, connections and values grow", HEIGHT, parts)


class Bar(NamedTuple):
    name: str
    lowest: float
    median: float
    highest: float


def draw_bars(left: float, top: float, title: str, bars: Sequence[Bar], names: Sequence[str]) -> Iterator[str]:
    """One panel, with a scale of its own. Each bar carries its name, so that readers need not tell the colours apart."""
    zero = left + BAR_LABEL_WIDTH
    scale = (WIDTH / BAR_COLUMNS - BAR_LABEL_WIDTH - BAR_VALUE_WIDTH) / max(bar.highest for bar in bars)
    yield text(zero, top + 12, title, weight="bold", size=13)
    for position, bar in enumerate(bars):
        y, colour = top + 28 + position * BAR_PITCH, BAR_COLOURS[names.index(bar.name)]
        yield text(zero - 6, y + 4, bar.name, anchor="end", size=11)
        yield f'<rect x="{zero:.1f}" y="{y - 6:.1f}" width="{bar.median * scale:.1f}" height="12" fill="{colour}"/>'
        yield line(zero + bar.lowest * scale, y, zero + bar.highest * scale, y, GREY)
        yield text(zero + bar.highest * scale + 4, y + 4, short(float(f"{bar.median:.3g}")), size=11)


def bar_panels(title: str, panels: Mapping[str, Sequence[Bar]], names: Sequence[str]) -> str:
    """A grid of panels of bars. The position of a bar's name in `names` decides its colour."""
    parts = [text(8, 18, f"{title}: medians, and from the slowest to the fastest run. Each panel has its own scale.", size=13)]
    titles, top = list(panels), 36
    for first in range(0, len(titles), BAR_COLUMNS):
        row = titles[first:first + BAR_COLUMNS]
        for column, name in enumerate(row):
            parts += draw_bars(column * WIDTH / BAR_COLUMNS, top, name, panels[name], names)
        top += 36 + BAR_PITCH * max(len(panels[name]) for name in row)
    return document(title, top, parts)

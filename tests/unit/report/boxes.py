"""The place that a text takes in a chart."""

from dataclasses import dataclass

from redis_ha.report.charts import (
    LINE_HEIGHT,
    Label,
)


@dataclass(frozen=True)
class Box:
    """The area of a label's text above a chart."""

    left: float
    top: float
    right: float
    bottom: float

    @classmethod
    def of(cls, label: Label, chart_top: float) -> "Box":
        bottom = chart_top - label.level * LINE_HEIGHT
        return cls(label.mark.x, bottom - LINE_HEIGHT, label.right, bottom)

    def overlaps(self, other: "Box") -> bool:
        is_beside = self.right <= other.left or other.right <= self.left
        return not (is_beside or self.bottom <= other.top or other.bottom <= self.top)

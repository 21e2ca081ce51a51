"""Read a member's answer to /metrics. Pure."""

import math
import re
from collections import defaultdict
from collections.abc import Mapping

Buckets = Mapping[float, float]
"""A histogram: how many observations were at most each bound."""
_VALUE = r"([0-9]{1,20}(?:\.[0-9]{1,30})?(?:e[+-]?[0-9]{1,2})?)"


def total(text: str, name: str, label: str = "") -> float:
    """Return the sum of a metric over its labels, or over the series with one `label`; 0 if it is missing."""
    series = re.findall(rf"\n{name}(\{{[^\n]*\}})? {_VALUE}(?=\n)", text)  # NAME[{LABELS}] VALUE
    return sum(float(value) for labels, value in series if label in labels)


def buckets(text: str, name: str) -> Buckets:
    """Return a histogram, summed over its other labels."""
    counts: dict[float, float] = defaultdict(float)
    bucket_line = rf'\n{name}_bucket\{{[^\n]*le="(\+Inf|[0-9]{{1,9}}(?:\.[0-9]{{1,30}})?)"\}} {_VALUE}'
    for bound, count in re.findall(bucket_line, text):
        counts[float(bound)] += float(count)
    return dict(counts)


def percentile(share: float, later: Buckets, earlier: Buckets) -> float | None:
    """Estimate a percentile of the samples between two readings, linearly as Prometheus does; None without samples."""
    counts = {bound: count - earlier.get(bound, 0) for bound, count in sorted(later.items())}
    rank = share * counts.get(math.inf, 0)
    if rank <= 0:
        return None
    lower_bound = 0.0
    count_below = 0.0
    for bound, count in counts.items():
        if count >= rank:
            if bound == math.inf:
                return lower_bound
            return lower_bound + (bound - lower_bound) * (rank - count_below) / (count - count_below)
        lower_bound = bound
        count_below = count
    return None

"""Backups that a CI job throws away with its checkout. They protect nobody, so no check or metric counts them."""

from collections.abc import Iterator
from dataclasses import replace

from ...desired.inventory.model import ClusterSpec
from ...engine.session.checkout import unkept_locations
from ...values.finding import Finding
from ...values.fix import by_hand
from .list import Listings, StoreListing
from .locations.folder import folder_of


def about_unkept(cluster: ClusterSpec) -> Iterator[Finding]:
    if set(unkept_locations(cluster)) == set(cluster.backup.to):
        problem = f"no backup is kept: {', '.join(cluster.backup.to)} is thrown away with the checkout of this CI job"
        yield Finding("no-backup", problem, by_hand("add a location outside the checkout to `backup.to`"))


def as_kept(cluster: ClusterSpec, listings: Listings) -> Listings:
    """Leave out the locations that are thrown away. If no other is left, they count as empty, so that an alert fires."""
    unkept = [folder_of(place, cluster.source).url for place in unkept_locations(cluster)]
    kept = tuple(place for place in listings.places if place.url not in unkept)
    return replace(listings, places=kept or tuple(map(StoreListing, unkept)))

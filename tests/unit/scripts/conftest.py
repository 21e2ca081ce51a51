"""What the tests of scripts share."""

from .programs import host

__all__ = ["host"]

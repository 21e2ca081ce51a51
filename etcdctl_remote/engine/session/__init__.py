"""What every operation works with: its session, its observer, its duties, and the operator's consent."""

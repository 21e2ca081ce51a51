"""What every operation works with: its session, its observer, its policy, and the operator's consent."""

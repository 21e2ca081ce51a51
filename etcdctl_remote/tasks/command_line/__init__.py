"""What happens to the typed words before and after Invoke parses them."""

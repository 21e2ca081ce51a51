"""`status --watch`: ask every member each second, and keep the last minutes. It only reads, and takes no lock."""

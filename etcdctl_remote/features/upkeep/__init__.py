"""Maintaining etcd's database: compaction, defragmentation and alarms."""

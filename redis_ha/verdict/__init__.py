"""The verdict on a set, which `status`, `monitor`, `doctor` and `heal` all report."""

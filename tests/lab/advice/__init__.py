"""Follows the course's advice in a bad situation, and judges by the outcome. A control omits it, and shows the harm."""

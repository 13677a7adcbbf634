"""Utilities that every other package uses: errors, translation, logging, state files, locks and waiting.

Start with ``errors`` and ``i18n``, which define how a message reaches the user, and with ``paths``, which says where a
lab's files are.
"""

"""Operations on a whole lab, which involve its nodes, incidents, recordings and saves.

up      build it, or bring it back with its data
stop    shut its nodes down cleanly
down    destroy it
status  report its present state
"""

"""One module or package for each chapter, which declares its start state, checks, tasks, challenges and case study.

``loader`` lists the chapters. ``preconditions``, ``shared_tasks`` and ``shared_faults`` hold what several of them use.
"""

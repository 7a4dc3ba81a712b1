"""The steps of a job: named calls whose outcomes the cluster keeps for the job's later attempts."""

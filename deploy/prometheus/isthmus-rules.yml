# The scheduler has alerts of its own, but cannot report its own absence.
groups:
  - name: isthmus
    rules:
      - alert: IsthmusSchedulerDown
        expr: up{job="isthmus"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped. Check its process, and the token."
      - alert: IsthmusNoLeader
        expr: count by (cluster) (up{job="isthmus"}) unless on (cluster) isthmus_leader == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No scheduler leads {{ $labels.cluster }}. Check the schedulers and their state store."
      - alert: IsthmusNoWorkers
        expr: isthmus_tasks_unfinished > 0 and isthmus_workers == 0 and isthmus_leader == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Tasks wait in {{ $labels.cluster }}, which has no worker. Start one."

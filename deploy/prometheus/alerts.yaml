# Prometheus alert rules for Awa. Add this file to rule_files, and adjust the thresholds to your queues.
#
# Each gauge is taken from the dashboard (awa_db_*) if it is scraped, and otherwise from the maintenance leader. With a
# list of installations, each alerts separately. See docs/reference/metrics.md.
groups:
  - name: awa
    rules:
      - alert: AwaAttemptsFailing
        expr: |
          sum by (installation, queue) (increase(awa_attempts_total{outcome=~"retried|failed"}[5m]))
            / sum by (installation, queue) (increase(awa_attempts_total{outcome=~"completed|retried|failed"}[5m])) >= 0.25
          and sum by (installation, queue) (increase(awa_attempts_total{outcome=~"retried|failed"}[5m])) >= 10
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value | humanizePercentage }} of the attempts in queue {{ $labels.queue }} fail"
          description: The dashboard's Failures view groups the errors by cause.

      # A failed try of a step is not a failed attempt. UNLESS also covers kinds that have finished no attempt yet.
      - alert: AwaTriesFailing
        expr: |
          sum by (installation, queue, kind) (increase(awa_failed_tries_total[15m])) >= 10
          unless sum by (installation, queue, kind) (increase(awa_attempts_total{outcome=~"completed|retried|failed"}[15m]))
            > 3 * sum by (installation, queue, kind) (increase(awa_failed_tries_total[15m]))
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Steps keep failing in jobs of kind {{ $labels.kind }} in queue {{ $labels.queue }}"
          description: "The jobs may complete anyway. Run awa doctor for the most common error, and awa list try-error: for the jobs."

      - alert: AwaJobsWaiting
        expr: |
          (max by (installation, queue) (awa_db_oldest_waiting_seconds) or sum by (installation, queue) (awa_oldest_waiting_seconds)) > 300
          unless (max by (installation, queue) (awa_db_paused) or sum by (installation, queue) (awa_paused)) > 0
          unless (max by (installation, queue) (awa_db_limited) or sum by (installation, queue) (awa_limited)) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The oldest job in queue {{ $labels.queue }} has waited {{ $value | humanizeDuration }}"
          description: The queue's workers are not keeping up. Paused and limited queues are excluded.

      - alert: AwaQueueWithoutWorkers
        expr: |
          (max by (installation, queue) (awa_db_jobs{state="available"}) or sum by (installation, queue) (awa_jobs{state="available"})) > 0
          and (max by (installation, queue) (awa_db_workers) or sum by (installation, queue) (awa_workers)) == 0
          unless (max by (installation, queue) (awa_db_paused) or sum by (installation, queue) (awa_paused)) > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "Queue {{ $labels.queue }} has jobs but no workers"
          description: Start a worker for this queue.

      - alert: AwaRingFull
        expr: |
          max by (installation, ring) (awa_db_ring_slots{state="pruned"}) == 0
          or (sum by (installation, ring) (awa_ring_slots{state="pruned"}) == 0 and sum by (installation, ring) (awa_ring_slots) > 0)
        for: 15m
        labels:
          severity: critical
        annotations:
          summary: "The {{ $labels.ring }} ring has no free slot"
          description: Its open slot grows without limit. Run awa doctor to see what blocks pruning.

      - alert: AwaAttemptsRescued
        expr: sum by (installation) (increase(awa_rescued_total[15m])) > 0
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: Workers keep dying or missing their deadlines
          description: The leader has been rescuing attempts for half an hour. Check the workers' logs and memory limits.

      - alert: AwaDoctorUrgent
        expr: max by (installation, problem) (awa_db_findings{severity="urgent"}) > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "The doctor reports an urgent problem: {{ $labels.problem }}"
          description: The dashboard's overview and awa doctor show the details and a remedy.

      - alert: AwaInstallationUnreachable
        expr: max by (installation) (awa_db_up) == 0 or max by (installation) (awa_connected) == 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "All dashboards or all workers have lost installation {{ $labels.installation }}"
          description: The dashboard's first page and the workers' logs show the error.

      - alert: AwaNoMetrics
        expr: absent(awa_db_ring_slots) and absent(sum(awa_ring_slots) > 0)
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: Neither a dashboard nor a maintenance leader reports metrics
          description: The other alerts cannot fire. Check the workers, the database and the scrape configuration.

# Prometheus alert rules for Remit. List this file under `rule_files`, and name the scrape job "remit".
# Every gateway reports on the whole journal, so the rules combine gateways. To keep several installations apart, give
# each one's targets a label of its own.
groups:
  - name: remit
    rules:
      # The second selector finds the Helm chart's pod in a job that scrapes all annotated pods.
      - record: remit:up
        expr: max without (instance, pod, node, pod_template_hash) (up{job="remit"} or up{app_kubernetes_io_name="remit"})

      - alert: RemitJournalUnreachable
        # A gateway that cannot read the journal fails its scrapes.
        expr: remit:up == 0 or absent(remit:up)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: No Remit gateway can report on the journal
          description: >-
            The journal's database is unreachable, or no gateway is running, so agents cannot propose and the other
            Remit alerts cannot fire. Run `remit doctor` on a gateway's host, and check the database. If Remit works,
            look at the error of the job "remit" on Prometheus' page of targets.

      - alert: RemitNoWorker
        expr: max without (instance, pod, node, pod_template_hash) (remit_worker_up) == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: No Remit worker is running
          description: >-
            No command runs, and Remit sends no alerts of its own. Start `remit up`, its service, or `remit worker`.
            If the worker stops again, read its log and run `remit doctor` on its host.

      - alert: RemitFrozenAfterRestore
        expr: max without (instance, pod, node, pod_template_hash) (remit_frozen_after_restore) == 1
        labels: {severity: critical}
        annotations:
          summary: Remit has frozen all writes after a restore or failover
          description: >-
            Agents' older tokens are refused, and unfinished commands have unknown outcomes. If no commit was lost, run
            `remit confirm-move`. Otherwise run `remit checkpoint --restart`, rule on `remit review ls`, then run
            `remit freeze off`.

      - alert: RemitSystemFailing
        # Without `state`, a system that alternates between slow and unreachable stays one alert.
        expr: >-
          max without (instance, pod, node, pod_template_hash, state)
          (remit_system_failing_seconds{state!="login_refused", state!="slow"}
          or (remit_system_failing_seconds{state="slow"} and ignoring (state) remit_system_waiting_steps > 0))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Remit cannot use {{ $labels.system }}
          description: >-
            {{ $labels.system }} is unreachable, too slow or has changed. Run `remit doctor` on a worker's host for the
            cause and the fix. Commands that wait for it continue by themselves once it works, for up to a day.

      - alert: RemitCredentialRefused
        expr: max without (instance, pod, node, pod_template_hash) (remit_system_failing_seconds{state="login_refused"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.system }} refuses Remit's credential"
          description: >-
            Waiting does not help. Run `remit doctor` on a worker's host, then correct the secret file or sign in again,
            as it says. Workers pick up a corrected file without a restart.

      - alert: RemitReviewOld
        expr: max without (instance, pod, node, pod_template_hash) (remit_waiting_seconds{what="review"}) > 86400
        labels: {severity: warning}
        annotations:
          summary: A Remit review has been open for {{ $value | humanizeDuration }}
          description: >-
            Its command waits for a person's ruling. Run `remit review ls`, or open the console's inbox.

      - alert: RemitBackupLate
        # Only the complete home sees its own files, so one gateway that knows of a recent backup is enough.
        expr: min without (instance, pod, node, pod_template_hash) (remit_backup_late) == 1
        for: 1h
        labels: {severity: critical}
        annotations:
          summary: Remit's daily backup is late
          description: >-
            A lost disk would now lose more than a day. Run `remit backup` in the complete home, and check the worker or
            the scheduler that should run it.

      - alert: RemitBackupFailed
        expr: min without (instance, pod, node, pod_template_hash) (remit_backup_failed) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Remit's last backup failed
          description: >-
            Run `remit doctor` for the cause, and `remit backup` in the complete home to try again.

      - alert: RemitDiskNearlyFull
        expr: max without (instance, pod, node, pod_template_hash) (remit_disk_nearly_full) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The disk of a Remit home is nearly full
          description: >-
            Remit cannot work once it is full, and backups fail earlier. `remit_disk_free_bytes` shows which gateway it
            is. Free some space or enlarge the disk, and check it with `remit doctor`.

      - alert: RemitJournalLarge
        # The Helm chart's default volume has room for the backups of a journal of about 3.5 GB. Set it to suit your disk.
        expr: max without (instance, pod, node, pod_template_hash) (remit_journal_bytes) > 2.5e9
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Remit's journal has grown to {{ $value | humanize }}B
          description: >-
            Remit accepts no commands once its disk is full. Run `remit archive --older-than 180d --shrink`, set
            older_than_days under [retention], or enlarge the disk and raise this rule's limit.

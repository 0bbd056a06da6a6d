# A soak in 16 shards, each in its own pod. A pod that is killed is restarted and resumes its shard.
#
# Build the image from the Dockerfile in this directory, push it to your registry, and set its name below.
# Start the job with `kubectl apply -f indexed-job.yaml`. When all pods have finished, merge the results with
# `squall merge results/*/soak-* --into results/merged`.
#
# Without a volume that all pods can write to, use an object store: add
# "--upload, s3://bucket/prefix" to the arguments and the AWS_… variables to the environment, and make the volume an
# emptyDir. A new pod then resumes from the copy. Merge the results with `squall merge s3://bucket/prefix --into merged`.
apiVersion: batch/v1
kind: Job
metadata:
  name: squall-soak
spec:
  completionMode: Indexed
  completions: 16
  parallelism: 16
  # Restart only pods that were killed (137, 143) or in which squall itself failed (70). Exit code 1 means that a violation
  # was found, and a restart would find it again.
  backoffLimit: 64
  podFailurePolicy:
    rules:
      - action: FailIndex
        onExitCodes:
          containerName: squall
          operator: NotIn
          values: [70, 137, 143]
  backoffLimitPerIndex: 4
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: squall
          image: squall:latest
          command: [squall]
          # squall reads the shard index from JOB_COMPLETION_INDEX.
          args: [soak, --mode, all, --workload, all, --nemesis, all, --shard, "16", --budget, 1h, --jobs, "2"]
          env:
            # Defined here, because $(…) only expands variables defined earlier in the list.
            - name: JOB_COMPLETION_INDEX
              valueFrom:
                fieldRef:
                  fieldPath: metadata.annotations['batch.kubernetes.io/job-completion-index']
            - name: SQUALL_RESULTS
              value: /results/$(JOB_COMPLETION_INDEX)
          resources:
            requests: {cpu: "2", memory: 512Mi}
          volumeMounts:
            - {name: results, mountPath: /results}
      volumes:
        - name: results
          persistentVolumeClaim: {claimName: squall-results}

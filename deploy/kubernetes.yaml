# A worker that runs a program for each job, for Kubernetes: the image of deploy/Dockerfile with your program as /handler.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: awa-worker
spec:
  replicas: 2
  selector:
    matchLabels: { app: awa-worker }
  template:
    metadata:
      labels: { app: awa-worker }
    spec:
      # Longer than --grace-s: after that the worker is killed.
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
      containers:
        - name: worker
          image: registry.example.org/awa-with-handler
          args: ["work", "mail", "--exec", "/handler", "--grace-s", "25", "--health", "0.0.0.0:8080"]
          env:
            - name: DATABASE_URL
              valueFrom: { secretKeyRef: { name: awa, key: url } }
          # Fails if the worker will never run a job again. A database that is away is no reason to restart it.
          livenessProbe:
            httpGet: { path: /livez, port: 8080 }
            periodSeconds: 10
            failureThreshold: 6
          # Fails also while the database is away, or the worker stops: a rollout waits for it.
          readinessProbe:
            httpGet: { path: /readyz, port: 8080 }
            periodSeconds: 5

# The command `awa` in an image: docker build -f deploy/Dockerfile -t awa .
# Kubernetes kills a container 30 s after SIGTERM, Docker after 10 s: give `--grace-s` some seconds less than that.
FROM rust:1-slim AS build
WORKDIR /awa
COPY . .
RUN cargo install --locked --path cli --root /usr/local

FROM debian:stable-slim
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates && rm -rf /var/lib/apt/lists/*
COPY --from=build /usr/local/bin/awa /usr/local/bin/awa
# The id of `nobody`: Kubernetes can verify `runAsNonRoot` only for a numeric user.
USER 65534:65534
# A list, not a line of text: a shell in between would pass no signal on.
ENTRYPOINT ["awa"]
CMD ["work", "default", "--exec", "/handler", "--grace-s", "25"]

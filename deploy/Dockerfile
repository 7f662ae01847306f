FROM golang:1.27-bookworm AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
# Set the version with --build-arg VERSION=v1.2.3. Without it, the binary reports the version in its source.
ARG VERSION=""
RUN CGO_ENABLED=0 go build -trimpath -buildvcs=false -tags grpcnotrace \
    -ldflags "-s -w -X github.com/psych-systems/psych-go/internal/base/release.linkedVersion=${VERSION}" \
    -o /runtime ./cmd/runtime

FROM debian:bookworm-slim
# bubblewrap and Python are needed for run_code. The base image has zone files, which take precedence over those in the
# binary and may be older, so tzdata is named to upgrade them.
RUN apt-get update \
 && apt-get install -y --no-install-recommends bubblewrap ca-certificates python3 tzdata \
 && rm -rf /var/lib/apt/lists/* \
 && useradd --system --uid 10001 --create-home --home-dir /var/lib/psych psych
COPY --from=build /runtime /usr/local/bin/runtime
USER psych
WORKDIR /var/lib/psych
# Probe /healthz for liveness and /readyz?exclude=model for readiness, so that reads and
# approvals keep working during a model outage.
EXPOSE 8080
ENTRYPOINT ["runtime"]
CMD ["serve", "--config", "/etc/psych/runtime.yaml"]

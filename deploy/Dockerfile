# One image for every role. Build it from the repository root: docker build -f deploy/Dockerfile -t remit .
# Another base needs glibc, useradd, and python3 (3.14 or newer) with its venv module.
ARG BASE_IMAGE=docker.io/library/python:3.15-slim

FROM ${BASE_IMAGE} AS build
COPY . /src
RUN /src/deploy/install.sh /opt/remit

FROM ${BASE_IMAGE}
COPY --from=build /opt/remit /opt/remit
RUN useradd --uid 10001 --user-group --no-create-home remit && install -d -o remit -g remit -m 700 /var/lib/remit
ENV PATH=/opt/remit/bin:$PATH REMIT_HOME=/var/lib/remit
USER 10001
EXPOSE 8780
ENTRYPOINT ["remit"]
CMD ["--help"]

# One image for every role. Build it from the repository root: docker build -f deploy/Dockerfile -t remit .
FROM python:3.11-slim-bookworm AS build
COPY . /src
RUN /src/deploy/install.sh /opt/remit

FROM python:3.11-slim-bookworm
COPY --from=build /opt/remit /opt/remit
RUN useradd --uid 10001 --no-create-home remit && install -d -o remit -m 700 /var/lib/remit
ENV PATH=/opt/remit/bin:$PATH REMIT_HOME=/var/lib/remit
USER 10001
ENTRYPOINT ["remit"]
CMD ["--help"]

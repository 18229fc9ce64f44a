# Several stages, so that the image contains no compiler. Build from the root of the checkout:
#   docker build -f docker/Dockerfile --build-arg PG_MAJOR=15 -t repld .
FROM mambaorg/micromamba:2 AS micromamba

FROM debian:bookworm AS build
RUN apt-get update \
    && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
        ca-certificates g++ ninja-build pkg-config libboost1.81-dev libcli11-dev \
        libpq-dev libspdlog-dev libssl-dev libyaml-cpp-dev nlohmann-json3-dev \
    && rm -rf /var/lib/apt/lists/*
WORKDIR /src
COPY --from=micromamba /bin/micromamba /usr/local/bin/
COPY tests/tools/toolchain.sh tests/tools/
RUN tests/tools/toolchain.sh
COPY . .
RUN PATH=$(tests/tools/toolchain.sh) \
    && cmake --preset release -B /build -DREPLD_TESTS=OFF \
    && cmake --build /build \
    && DESTDIR=/image cmake --install /build --prefix /usr --strip

FROM debian:bookworm-slim
ARG PG_MAJOR=15
# postgresql-common comes first: it creates the user postgres, whose id the files in existing volumes have.
RUN export DEBIAN_FRONTEND=noninteractive \
    && apt-get update \
    # Keep the package from creating and starting its own cluster.
    && mkdir -p /etc/postgresql-common \
    && echo 'create_main_cluster = false' > /etc/postgresql-common/createcluster.conf \
    && apt-get install -y --no-install-recommends -o Dpkg::Options::=--force-confold \
        postgresql-common ca-certificates locales \
    # Versions that Debian lacks come from the PostgreSQL project's repository.
    && if ! apt-cache madison "postgresql-$PG_MAJOR" | grep -q .; then \
        /usr/share/postgresql-common/pgdg/apt.postgresql.org.sh -y bookworm; fi \
    && apt-get install -y --no-install-recommends -o Dpkg::Options::=--force-confold \
        "postgresql-$PG_MAJOR" haproxy libcap2-bin libpq5 libssl3 tini \
    && rm -rf /var/lib/apt/lists/* \
    && localedef -i en_US -c -f UTF-8 en_US.UTF-8 \
    && install -d -o postgres -g postgres -m 0700 \
        /etc/repld /run/repld /var/lib/repld /var/lib/postgresql/data
COPY --from=build /image/usr/bin/ /usr/bin/
RUN install -D -g postgres -m 0750 /usr/bin/chrt /usr/libexec/repld/chrt \
    && setcap cap_sys_nice=ep /usr/libexec/repld/chrt \
    && mv /usr/bin/repld-guard /usr/libexec/repld/
COPY docker/guard.sh /usr/bin/repld-guard
COPY LICENSE NOTICES /usr/share/doc/repld/
COPY docker/entrypoint.sh docker/healthcheck.sh /usr/local/bin/
COPY docker/haproxy.cfg /etc/haproxy/
ENV PG_MAJOR=$PG_MAJOR PGDATA=/var/lib/postgresql/data LANG=en_US.utf8 PATH=/usr/lib/postgresql/$PG_MAJOR/bin:$PATH
USER postgres
VOLUME ["/etc/repld", "/var/lib/repld", "/var/lib/postgresql/data"]
EXPOSE 5432 7432
HEALTHCHECK --interval=5s --start-period=60s CMD ["healthcheck.sh"]
# The container is the host: when it stops, repld switches over and stops PostgreSQL.
STOPSIGNAL SIGPWR
# A server that repld has started is not repld's child: tini reaps it.
ENTRYPOINT ["tini", "--", "entrypoint.sh"]
CMD ["postgres"]

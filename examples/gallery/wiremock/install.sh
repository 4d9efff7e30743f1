#!/bin/sh
# WireMock from Maven Central. It needs Java 25. The admin is ada, with the password gallery-secret.
# Anybody may call the stubs and fetch the files that she has stored.
set -eu
[ -e .installed ] && exit
mkdir -p bin state

mvn --quiet --batch-mode org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy \
  -Dartifact=org.wiremock:wiremock-standalone:3.13.3 -DoutputDirectory=bin -Dmdep.stripVersion

touch .installed

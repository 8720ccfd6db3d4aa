apiVersion: v2
name: cartwheel
description: A Cartwheel cluster with TLS
version: 1.1.0-dev
appVersion: 1.1.0-dev
kubeVersion: ">=1.31.0-0"

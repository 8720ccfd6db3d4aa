apiVersion: v2
name: cartwheel
description: A Cartwheel cluster with TLS
version: 1.1.1
appVersion: 1.1.1
kubeVersion: ">=1.31.0-0"

apiVersion: v2
name: cartwheel
description: A Cartwheel cluster with TLS
version: 1.2.0
appVersion: 1.2.0
kubeVersion: ">=1.31.0-0"

# SPDX-License-Identifier: MIT
apiVersion: v2
name: regfast
description: A service registry that maps keys to the pods of labelled Services, by consistent hashing
version: 0.7.0
appVersion: 0.7.0
kubeVersion: ">=1.30.0-0"

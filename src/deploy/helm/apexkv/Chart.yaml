apiVersion: v2
name: apexkv
description: Replicated key-value store that speaks the Redis and etcd protocols
type: application
version: 0.6.0
appVersion: 0.6.0
kubeVersion: ">=1.30.0-0"
keywords: [database, etcd, raft, redis]

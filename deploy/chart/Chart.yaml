apiVersion: v2
name: remit
description: A team's Remit in one pod, in front of the cluster that it runs in
version: 0.1.0

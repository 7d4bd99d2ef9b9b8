// Package ca implements the cluster's certificate authority (CA). It covers the root CA that signs node
// certificates, the node identity stored in a certificate, the join tokens that pin the root certificate, and
// the certificate and key files on disk.
//
// A node certificate contains the node ID (CN), the node's role (OU) and the cluster ID (O). It contains no
// IP addresses, so a node keeps its certificate when its address changes.
package ca

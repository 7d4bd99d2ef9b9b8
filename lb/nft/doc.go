// Package nft implements an lb.Table in the kernel. One nftables table redirects the first packet of a
// connection, and connection tracking handles the remaining packets.
package nft

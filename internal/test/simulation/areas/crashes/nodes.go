package crashes

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"fmt"

	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// hostname returns the hostname of a node, or "" if there is no such node.
func hostname(view *store.View, nodeID string) string {
	n, exists := view.Nodes.Get(nodeID)
	if !exists {
		return ""
	}
	return n.Description.Hostname
}

func describeNodes(view *store.View) (items []string) {
	for n := range view.Nodes.All() {
		items = append(items, fmt.Sprint(n.Description.Hostname, " ", n.Role, " ", n.Status.State, " ", n.Spec.Availability))
	}
	return items
}

// describeCA compares the certificate authority (CA) with the one before the operation, and the nodes' certificates with the CA.
func describeCA(before, view *store.View) (items []string) {
	old, now := before.Cluster(), view.Cluster()
	items = append(items,
		fmt.Sprintf("root: replaced=%t rotating=%t epoch=%d", !bytes.Equal(old.RootCA.Cert, now.RootCA.Cert), now.RootCA.Rotation != nil, now.RootCA.Epoch),
		fmt.Sprintf("join tokens: replaced=%t", old.JoinTokens != now.JoinTokens),
	)
	block, _ := pem.Decode(now.RootCA.Cert)
	root, err := x509.ParseCertificate(block.Bytes)
	world.Must(err)
	for n := range view.Nodes.All() {
		info := n.Description.TLSInfo
		trusts, isIssued := info.TrustRoot == string(now.RootCA.Cert), bytes.Equal(info.CertIssuerPublicKey, root.RawSubjectPublicKeyInfo)
		items = append(items, fmt.Sprintf("%s: trusts only the root=%t, has a certificate of the root=%t", n.Description.Hostname, trusts, isIssued))
	}
	return items
}

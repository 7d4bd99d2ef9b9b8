package progress

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/lib/visible"
)

// Rotation shows the progress of rotating a swarm's root CA. It prints new lines whenever the progress changes.
type Rotation struct {
	out  io.Writer
	last string
}

// NewRotation returns a Rotation that writes to out.
func NewRotation(out io.Writer) *Rotation { return &Rotation{out: out} }

// Show prints the progress of the CA rotation if it has changed. It reports whether every node has a
// certificate issued by the new root CA and trusts only that CA.
func (r *Rotation) Show(cluster swarm.ClusterInfo, nodes []swarm.Node) (done bool, err error) {
	want := cluster.TLSInfo
	certs, roots := 0, 0
	for _, n := range nodes {
		have := n.Description.TLSInfo
		if bytes.Equal(have.CertIssuerPublicKey, want.CertIssuerPublicKey) && bytes.Equal(have.CertIssuerSubject, want.CertIssuerSubject) {
			certs++
		}
		if have.TrustRoot == want.TrustRoot {
			roots++
		}
	}
	var line string
	if cluster.RootRotationInProgress {
		line = fmt.Sprintf("rotated TLS certificates: %d/%d nodes%s", certs, len(nodes), describeUnavailableNodes(nodes))
	} else {
		line = fmt.Sprintf("desired root digest: sha256:%x\nrotated TLS certificates: %d/%d nodes\nrotated CA certificates: %d/%d nodes%s",
			sha256.Sum256([]byte(want.TrustRoot)), certs, len(nodes), roots, len(nodes), describeUnavailableNodes(nodes))
	}
	if line != r.last {
		r.last = line
		if _, err := fmt.Fprintln(r.out, line); err != nil {
			return false, err
		}
	}
	return !cluster.RootRotationInProgress && certs == len(nodes) && roots == len(nodes), nil
}

// describeUnavailableNodes returns a text that lists the unavailable nodes that the CA rotation is waiting for.
func describeUnavailableNodes(nodes []swarm.Node) string {
	text := ""
	for _, n := range nodes {
		if n.Status.State != swarm.NodeStateReady {
			text += visible.Sprintf(
				"\n  node %s (%s) is %s: bring the node back or remove it so that the CA rotation can finish",
				n.Description.Hostname,
				n.ID,
				n.Status.State,
			)
		}
	}
	return text
}

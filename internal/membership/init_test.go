package membership

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/ca"
)

// TestOwnRootWithoutExpiry checks that the default certificate validity applies if an init request specifies
// none, even when the user supplies the root CA.
func TestOwnRootWithoutExpiry(t *testing.T) {
	now := time.Now()
	own, err := ca.NewRoot("c", now)
	if err != nil {
		t.Fatal(err)
	}
	key, err := own.KeyPEM()
	if err != nil {
		t.Fatal(err)
	}
	root, err := initialRoot(swarm.CAConfig{SigningCACert: string(own.CertPEM()), SigningCAKey: string(key)}, "c", now)
	if err != nil || !root.Cert.Equal(own.Cert) {
		t.Errorf("got %v, %v", root, err)
	}
}

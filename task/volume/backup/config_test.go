package backup

import (
	"bytes"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

func TestEachRepositoryHasItsOwnKey(t *testing.T) {
	newKey := func() []byte {
		_, k, err := newConfig(Options{Volume: "db", Passphrase: secret.New("the same"), WorkFactor: 1})
		if err != nil {
			t.Fatal(err)
		}
		return k.idKey
	}
	if first := newKey(); bytes.Equal(first, newKey()) {
		t.Error("two repositories have the same master key")
	}
}

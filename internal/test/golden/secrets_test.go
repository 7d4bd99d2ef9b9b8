package golden

import (
	"reflect"
	"slices"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

func TestPrintableSecrets(t *testing.T) {
	type login struct {
		User, Password string
		Token          secret.Value
	}
	type stored struct {
		Logins  map[string]*login
		OldKeys [][]byte
		NewKeys []secret.Bytes
		HasKey  bool
	}
	want := []string{"golden.login.Password", "golden.stored.OldKeys"}
	if got := printableSecrets(reflect.TypeFor[*stored](), map[reflect.Type]bool{}); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

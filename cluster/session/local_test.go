package session

import (
	"context"
	"io"
	"testing"

	"github.com/containerd/errdefs"
)

func TestDirectCallToTheOwnNodeNeedsNoSession(t *testing.T) {
	direct, other := Duplex[None]{Name: "echo", IsDirect: true}, Duplex[None]{Name: "echo"}
	echo := direct.Handle(func(_ context.Context, _ None, input io.ReadCloser, w io.Writer) error {
		if _, err := w.Write(nil); err != nil {
			return err
		}
		_, err := io.CopyN(w, input, 2)
		return err
	})
	s := &Server{cfg: ServerConfig{
		Own:           func() *Local { return &Local{NodeID: "own", StreamMethods: ByName(echo)} },
		HasLostQuorum: func() bool { return false },
	}}
	stream, err := direct.Open(t.Context(), s, "own", None{})
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Close()
	if _, err := io.WriteString(stream, "hi"); err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(stream); string(got) != "hi" || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
	if _, err := direct.Open(t.Context(), s, "n2", None{}); !errdefs.IsUnavailable(err) {
		t.Errorf("a call to another node without a session: %v", err)
	}
	if _, err := other.Open(t.Context(), s, "own", None{}); !errdefs.IsUnavailable(err) {
		t.Errorf("a call that is not direct, without a session: %v", err)
	}
}

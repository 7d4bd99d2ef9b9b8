package gossip

import (
	"bytes"
	"encoding/base64"
	"net/netip"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/golden"
)

// released is a gossip packet in the recorded wire format.
const released = "AVDwZVSGbrFeiWSINQYENZjdXXJMAaqeg8AZUJT3NseEGbWdCaAoIZ9HdeoGWzlrSEroaiw="

func TestFormats(t *testing.T) {
	body := pingBody{1<<40 + 5, netip.MustParseAddrPort("10.0.0.7:2377")}.encode()
	golden.Check(t, map[string]any{"gossip.keys": new([]Key), "call": body, "kinds": []kind{kindMember, kindPing, kindPong, kindSuspect}, "agreement.kinds": []kind{kindProbe, kindAgree}})

	ring := keyring{cluster: "cluster"}
	if err := ring.set([]Key{bytes.Repeat([]byte{7}, KeySize)}); err != nil {
		t.Fatal(err)
	}
	packet, err := base64.StdEncoding.DecodeString(released)
	if err != nil {
		t.Fatal(err)
	}
	if k, sender, got, ok := ring.open(packet); !ok || k != kindSuspect || sender != "node" || !bytes.Equal(got, body) {
		t.Errorf("what earlier releases send opens as %d, %q, %x, %v", k, sender, got, ok)
	}
}

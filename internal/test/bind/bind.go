// Package bind configures Debian's DNS server BIND for tests.
package bind

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
	"github.com/shoal-cluster/shoal/internal/test/testenv"
)

const (
	// Secret is the secret of Key.
	Secret = "c2hvYWwgdGVzdHMgc2lnbiB1cGRhdGVzIHdpdGggaXQ="
	// Key is a TSIG key that every server knows, in the format of tsig-keygen.
	Key = "key \"acme\" {\n\talgorithm hmac-sha256;\n\tsecret \"" + Secret + "\";\n};\n"
	// Environment has the credentials for the program of UpdateScript.
	Environment = "DNS_KEY=hmac-sha256:acme:" + Secret + "\n"
)

// Server is a server for the zone shop.test. It never asks the root servers of the internet.
type Server struct {
	Address netip.AddrPort
	// Records are the lines of a primary's zone file after the SOA record. Key may change the zone's TXT records.
	Records string
	// Primary makes the server a secondary, which transfers the zone again only when a test sends it a NOTIFY.
	Primary netip.AddrPort
	// Recursive makes the server also a resolver, which follows the zone's delegations.
	Recursive bool
}

// unpacking keeps parallel tests from downloading the same packages.
var unpacking sync.Mutex

func unpack(t testing.TB) testbed.Debian {
	t.Helper()
	testenv.Need(t, testenv.Request, testenv.Root, testenv.Programs("apt-get")) // BIND is downloaded, and runs in a chroot.
	unpacking.Lock()
	defer unpacking.Unlock()
	debian, err := testbed.MakeBIND(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return debian
}

// Command returns the command line that runs the server in the foreground.
func (s Server) Command(t testing.TB) []string {
	t.Helper()
	const config = `%s
options {
	directory %q; pid-file none; session-keyfile none;
	listen-on port %d { %s; }; listen-on-v6 { none; };
	recursion %t; allow-recursion { any; }; dnssec-validation no; empty-zones-enable no; max-cache-size 4m;
	notify no; allow-transfer { any; };
};
controls { };
zone "." { type primary; file "root"; };
zone "shop.test" { %s };
`
	const soa = "$TTL 60\n@ SOA ns1.shop.test. admin.shop.test. 1 3600 3600 86400 3600\n"
	zone := `type primary; file "zone"; update-policy { grant acme zonesub TXT; };`
	if s.Primary.IsValid() {
		zone = fmt.Sprintf("type secondary; primaries { %s port %d; };", s.Primary.Addr(), s.Primary.Port())
	}
	dir := t.TempDir()
	write(t, dir, "root", fmt.Sprintf("%s@ NS root.\nroot. A %s\n", soa, s.Address.Addr()))
	write(t, dir, "zone", soa+s.Records+"\n")
	file := write(t, dir, "named.conf", fmt.Sprintf(config, Key, dir, s.Address.Port(), s.Address.Addr(), s.Recursive, zone))
	return unpack(t).CommandWith(dir, "named", "-g", "-4", "-n", "1", "-c", file)
}

// UpdateScript returns the path of a program for lego's exec protocol, which runs nsupdate. Like some DNS hosts, the
// program keeps only one value for each name.
func UpdateScript(t testing.TB, server netip.AddrPort) string {
	t.Helper()
	const script = `#!/bin/sh
PATH=$PATH:/usr/sbin
{
	echo "server %s %d"
	echo "zone shop.test"
	echo "update delete $2 TXT"
	[ "$1" = cleanup ] || echo "update add $2 1 TXT \"$3\""
	echo send
} | '%s' -v -y "$DNS_KEY"
`
	nsupdate := strings.Join(unpack(t).Command("nsupdate"), "' '")
	return write(t, t.TempDir(), "update-dns", fmt.Sprintf(script, server.Addr(), server.Port(), nsupdate))
}

func write(t testing.TB, dir, name, text string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	if err := os.WriteFile(path, []byte(text), 0o700); err != nil {
		t.Fatal(err)
	}
	return path
}

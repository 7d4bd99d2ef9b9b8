package api

import (
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// DNSMethod is a way to publish the TXT record of a DNS challenge.
type DNSMethod string

const (
	// DNSDelegation means that the nodes answer the queries, which an NS record sends to them.
	DNSDelegation DNSMethod = "delegation"
	// DNSUpdate means that the leader sends a dynamic update with a TSIG key to a DNS server.
	DNSUpdate DNSMethod = "rfc2136"
	// DNSCommand means that the leader runs a program with the arguments of lego's exec provider.
	DNSCommand DNSMethod = "exec"
)

// DNSProvider says how the cluster answers DNS challenges for a domain and all names below it.
type DNSProvider struct {
	Domain string
	Method DNSMethod
	// Server is the HOST or HOST:PORT that accepts the updates of the method rfc2136.
	Server string `json:",omitempty"`
	// Command is the absolute path of the program for the method exec. Raw selects lego's mode RAW.
	Command string `json:",omitempty"`
	Raw     bool   `json:",omitempty"`
	// Wildcard makes the hosts directly below Domain share one certificate, even if no route names *.DOMAIN.
	Wildcard bool `json:",omitempty"`
	// Resolvers see the DNS as the certificate authority does. The default is the leader's own resolvers.
	Resolvers []string `json:",omitempty"`
	// Timeout limits the wait for a record to reach all name servers. Zero selects the default.
	Timeout time.Duration `json:",omitempty"`
	// Delay is an additional wait before the certificate authority is asked to look at the record.
	Delay time.Duration `json:",omitempty"`
	// NoCheck turns off the leader's own lookups of the record.
	NoCheck bool `json:",omitempty"`
}

// DNSProviderRequest adds or replaces the DNS provider of a domain.
type DNSProviderRequest struct {
	DNSProvider
	// Secret is the TSIG key for rfc2136, or lines of NAME=VALUE for the environment of the exec program.
	Secret secret.Value `json:",omitzero"`
	// NoTest stores the provider without first adding and removing a test record.
	NoTest bool `json:",omitempty"`
}

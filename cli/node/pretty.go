package node

import (
	"encoding/base64"
	"io"
	"maps"
	"slices"
	"sort"
	"strings"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/go-units"

	"github.com/shoal-cluster/shoal/cluster/lib/format"
)

// printNode prints the output of node inspect --pretty.
func printNode(w io.Writer, n swarm.Node, network []string) error {
	var p format.Page
	p.Line("ID:\t\t\t%s", n.ID)
	if n.Spec.Name != "" {
		p.Line("Name:\t\t\t%s", n.Spec.Name)
	}
	p.Labels(" - ", n.Spec.Labels)
	p.Line("Hostname:              \t%s", n.Description.Hostname)
	p.Line("Joined at:             \t%s", strings.ToLower(n.CreatedAt.UTC().Format("2006-01-02 15:04:05.999999999 -0700 MST")))
	p.Line("Status:")
	p.Line(" State:\t\t\t%s", format.Title(n.Status.State))
	if n.Status.Message != "" {
		p.Line(" Message:\t\t%s", n.Status.Message)
	}
	p.Line(" Availability:         \t%s", format.Title(n.Spec.Availability))
	if n.Status.Addr != "" {
		p.Line(" Address:\t\t%s", n.Status.Addr)
	}
	if m := n.ManagerStatus; m != nil {
		leader := "No"
		if m.Leader {
			leader = "Yes"
		}
		p.Line("Manager Status:")
		p.Line(" Address:\t\t%s", m.Addr)
		p.Line(" Raft Status:\t\t%s", format.Title(m.Reachability))
		p.Line(" Leader:\t\t%s", leader)
	}
	for _, line := range network {
		p.WriteString(line + "\n")
	}
	p.Line("Platform:")
	p.Line(" Operating System:\t%s", n.Description.Platform.OS)
	p.Line(" Architecture:\t\t%s", n.Description.Platform.Architecture)
	p.Line("Resources:")
	p.Line(" CPUs:\t\t\t%d", n.Description.Resources.NanoCPUs/1e9)
	p.Line(" Memory:\t\t%s", units.BytesSize(float64(n.Description.Resources.MemoryBytes)))
	writePlugins(&p, n.Description.Engine.Plugins)
	p.Line("Engine Version:\t\t%s", n.Description.Engine.EngineVersion)
	if labels := n.Description.Engine.Labels; len(labels) > 0 {
		p.Line("Engine Labels:")
		for _, key := range slices.Sorted(maps.Keys(labels)) {
			p.Line(" - %s=%s", key, labels[key])
		}
	}
	if tls := n.Description.TLSInfo; tls.TrustRoot != "" {
		p.Line("TLS Info:")
		p.Line(" TrustRoot:")
		p.WriteString(tls.TrustRoot + "\n")
		p.Line(" Issuer Subject:\t%s", base64Of(tls.CertIssuerSubject))
		p.Line(" Issuer Public Key:\t%s", base64Of(tls.CertIssuerPublicKey))
	}
	return p.Flush(w)
}

func writePlugins(p *format.Page, list []swarm.PluginDescription) {
	byType := map[string][]string{}
	for _, plugin := range list {
		byType[plugin.Type] = append(byType[plugin.Type], plugin.Name)
	}
	if len(byType) == 0 {
		return
	}
	p.Line("Plugins:")
	for _, kind := range slices.Sorted(maps.Keys(byType)) {
		sort.Strings(byType[kind])
		p.Line(" %s:\t\t%s", kind, strings.Join(byType[kind], ", "))
	}
}

func base64Of(b []byte) string { return base64.StdEncoding.EncodeToString(b) }

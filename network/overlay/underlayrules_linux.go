package overlay

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/network/netkit"
)

// OpenUnderlay configures the host's own firewall to let other nodes reach the node's port and the tunnel
// ports over the WireGuard network between nodes. The rules are maintained from then on. OpenUnderlay needs
// no node state, because the managers must be able to reach each other over that network before they can send
// one.
func (o *Overlay) OpenUnderlay(ctx context.Context, nodePort, tunnelPort uint16) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.underlayRules = underlayRules(nodePort, tunnelPort)
	return errors.Join(setUnderlayRules(ctx, o.underlayRules), o.setZone(ctx, zoned))
}

// underlayRule is the prefix of the iptables rules for the WireGuard network between nodes, in the format of
// iptables -S.
const underlayRule = "-i " + netkit.Underlay + " "

func underlayRules(nodePort, tunnelPort uint16) []string {
	rule := func(proto string, port uint16) string {
		return fmt.Sprintf(`%s-p %s -m %[2]s --dport %d -m comment --comment "%s" -j ACCEPT`, underlayRule, proto, port, comment)
	}
	return []string{rule("tcp", nodePort), rule("udp", nodePort), rule("udp", tunnelPort), rule("udp", WirePort(tunnelPort))}
}

// keepUnderlayRules restores the iptables rules that OpenUnderlay added. If keep is false, it removes them
// permanently.
func (o *Overlay) keepUnderlayRules(ctx context.Context, keep bool) error {
	if o.underlayRules == nil {
		return nil
	}
	if !keep {
		o.underlayRules = nil
	}
	return setUnderlayRules(ctx, o.underlayRules)
}

func setUnderlayRules(ctx context.Context, want []string) error {
	if _, err := exec.LookPath(iptables.command); err != nil {
		return nil // iptables is not installed, so nothing on this host uses it to filter traffic.
	}
	listing, err := iptables.run(ctx, "-S", inputChain)
	if err != nil {
		return err
	}
	for _, change := range underlayChanges(listing, want) {
		if _, err := iptables.run(ctx, change...); err != nil {
			return fmt.Errorf("update the firewall rules that accept the traffic of other nodes: %w", err)
		}
	}
	return nil
}

// underlayChanges returns the iptables arguments that make shoal's rules for the WireGuard network in the
// INPUT chain match want.
func underlayChanges(listing string, want []string) (changes [][]string) {
	missing := slices.Clone(want)
	for line := range strings.Lines(listing) {
		rule := strings.TrimPrefix(strings.TrimSpace(line), "-A "+inputChain+" ")
		if i := slices.Index(missing, rule); i >= 0 {
			missing = slices.Delete(missing, i, i+1)
		} else if strings.HasPrefix(rule, underlayRule) && strings.Contains(rule, comment) {
			changes = append(changes, append([]string{"-D", inputChain}, words(rule)...))
		}
	}
	for _, rule := range missing {
		changes = append(changes, append([]string{"-I", inputChain}, words(rule)...))
	}
	return changes
}

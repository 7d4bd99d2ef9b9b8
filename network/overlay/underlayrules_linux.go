package overlay

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"

	"shoal/network/netkit"
)

// OpenUnderlay lets other nodes through the host's own firewall inside the WireGuard network between
// nodes, from now on: to the node's port, and to the tunnels. It needs no state, as the managers that would
// send one must first reach each other that way.
func (o *Overlay) OpenUnderlay(ctx context.Context, nodePort, tunnelPort uint16) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.underlayRules = underlayRules(nodePort, tunnelPort)
	return errors.Join(setUnderlayRules(ctx, o.underlayRules), o.setZone(ctx, zoned))
}

// underlayRule begins the rules for that network, as iptables lists them.
const underlayRule = "-i " + netkit.Underlay + " "

func underlayRules(nodePort, tunnelPort uint16) []string {
	rule := func(proto string, port uint16) string {
		return fmt.Sprintf(`%s-p %s -m %[2]s --dport %d -m comment --comment "%s" -j ACCEPT`, underlayRule, proto, port, comment)
	}
	return []string{rule("tcp", nodePort), rule("udp", nodePort), rule("udp", tunnelPort), rule("udp", WirePort(tunnelPort))}
}

// keepUnderlayRules restores the rules of OpenUnderlay, or removes them for good.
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
		return nil // then nothing on this host filters with it
	}
	listing, err := iptables.run(ctx, "-S", inputChain)
	if err != nil {
		return err
	}
	for _, change := range underlayChanges(listing, want) {
		if _, err := iptables.run(ctx, change...); err != nil {
			return fmt.Errorf("accept the traffic of other nodes: %w", err)
		}
	}
	return nil
}

// underlayChanges returns the arguments of the commands that leave exactly the wanted rules of ours.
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

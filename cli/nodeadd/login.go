package nodeadd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/login"
)

// plannedLogin is a login through SSH that the command will save.
type plannedLogin struct {
	*login.Login
	manager *host
}

// sshLogin returns the login through SSH with which later commands reach the cluster, or nil.
func (o *operation) sshLogin() *login.Login {
	if o.login != nil {
		return o.login.Login
	}
	l := o.cli.Login()
	if l == nil || !strings.HasPrefix(l.Host, "ssh://") {
		return nil
	}
	// A manager among the hosts may have chosen another cluster than that of the login.
	isAtLogin := o.cluster.name == l.Host || slices.ContainsFunc(o.managerHosts(), func(h *host) bool { return h.daemonURL() == l.Host })
	if !isAtLogin && l.Managers().ClusterID != o.cluster.swarm.ID {
		return nil
	}
	return l
}

// needsGroup reports whether the user must be added to the group that may use the daemon's socket. The login needs that on
// every manager, because it continues with another manager after a failure.
func (o *operation) needsGroup(h *host) bool {
	// An upgrade that saves no login gives no new rights.
	isForLogin := h.plan.action == create || h.plan.action == joinAsManager || h.facts.swarm.ControlAvailable && o.login != nil
	return isForLogin && !h.account.isRoot && !h.account.inDockerGroup && o.sshLogin() != nil
}

func (o *operation) addToGroup(h *host) error {
	if !o.needsGroup(h) {
		return nil
	}
	if _, err := h.shell.run(`usermod --append --groups docker -- "$1"`, h.account.user); err != nil {
		return fmt.Errorf("add %s to the group docker: %w", h.account.user, err)
	}
	return nil
}

func (o *operation) planLogin(manager *host) error {
	l, err := login.New(cmp.Or(o.loginName, strings.ReplaceAll(manager.host, ":", "-")), manager.daemonURL())
	if err != nil {
		return err
	}
	if saved, err := login.Read(l.Name); err == nil && (saved.Host != l.Host || !saved.Token.IsZero()) {
		return fmt.Errorf("the login %s already exists, for %s: choose another name with --name", l.Name, saved.Host)
	}
	o.login = &plannedLogin{Login: l, manager: manager}
	return nil
}

// logIn saves the planned login, once it has worked in the way that later commands will use it.
func (o *operation) logIn(ctx context.Context) error {
	l := o.login
	if l == nil {
		return nil
	}
	trial := command.New(ctx, o.cli.Build, o.cli.In, o.cli.Out, o.cli.Err)
	defer trial.Close()
	trial.UseLogin(l.Login)
	trial.StayAtHost()
	if _, err := swarmInfo(ctx, trial.Cluster()); err != nil {
		return fmt.Errorf(`log in to %s: %w; if ssh shares connections (ControlMaster), close them with "ssh -O exit"`, l.Host, err)
	}
	isCurrent, err := command.SaveLogin(l.Login)
	if err != nil {
		return fmt.Errorf("save the login %s: %w", l.Name, err)
	}
	o.report(l.manager, "logged in, and saved the login as %s", l.Name)
	if o.cli.NamesDaemon() || !isCurrent {
		o.cli.Warnf(`commands on this machine use another daemon by default: use "shoal --context %s"`, l.Name)
	}
	return nil
}

// saveDestinations tells the login how ssh reaches the hosts that are nodes now.
func (o *operation) saveDestinations(ctx context.Context) {
	l := o.sshLogin()
	if l == nil {
		return
	}
	known := l.Managers().OfCluster(o.cluster.swarm.ID)
	for _, h := range o.hosts {
		if info, err := swarmInfo(ctx, h.api()); err == nil && info.NodeID != "" {
			known = known.WithDestinations(login.Destination{URL: h.daemonURL(), NodeID: info.NodeID, Addr: info.NodeAddr})
		}
	}
	addrs, err := o.cluster.manager.ManagerAddresses(ctx)
	known = known.WithManagers(o.cluster.nodes, addrs)
	known.IsIncomplete = known.IsIncomplete || err != nil
	if err := l.StoreManagers(known); err != nil {
		o.cli.Warnf("cannot save the hosts with the login %s: %v", l.Name, err)
	}
}

package router

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"reflect"
	"slices"

	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/lib/helper"
	"github.com/shoal-cluster/shoal/lb"
)

// sync brings the proxy process in line with the desired configuration. The caller must hold mu.
func (r *Router) sync(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, updateTime)
	defer cancel()
	if r.want.nothing() && r.told != nil && r.told.nothing() {
		return nil
	}
	if _, err := os.Stat(r.cfg.Dir); r.want.nothing() && errors.Is(err, fs.ErrNotExist) {
		return nil // No proxy process was ever started, or its directory was removed permanently.
	}
	if err := r.open(); err != nil {
		return err
	}
	if r.want.nothing() {
		return r.end(ctx)
	}
	r.awaken.Notify()
	err := r.send(ctx)
	if err != nil && r.told != nil {
		// The proxy process may have exited since the last update.
		r.forget()
		err = r.send(ctx)
	}
	if err == nil {
		r.trouble = nil
		return nil
	}
	r.forget()
	r.trouble = fmt.Errorf("the reverse proxy is not serving routes: %w", err)
	// After a timeout, a dial with ctx would fail although the process runs. Dialing a Unix socket never blocks.
	c, dialErr := r.dir.dial(context.WithoutCancel(ctx), handoverSocket)
	if dialErr == nil {
		_ = c.Close()
	}
	// EAGAIN means that the socket's backlog is full, because the process has been stalled for a long time.
	if dialErr == nil || errors.Is(dialErr, unix.EAGAIN) {
		return r.trouble // A proxy process is still running and may send requests to the old tasks.
	}
	r.cfg.Log.Error("the reverse proxy cannot serve routes; retrying", zap.Error(err))
	return nil // No proxy process is sending requests to the old tasks, so service updates do not need to wait.
}

func (r *Router) open() (err error) {
	if r.dir.file != nil {
		return nil
	}
	r.dir, err = openDirectory(r.cfg.Dir)
	return err
}

// buildOf returns an ID for an executable, made from its checksum and size. The ID is part of the control
// socket's name, so a daemon only talks to proxy processes of its own build. The messages between them can
// therefore change freely between builds.
func buildOf(exe string) (string, error) {
	f, err := os.Open(exe)
	if err != nil {
		return "", fmt.Errorf("identify the build of this executable: %w", err)
	}
	defer f.Close()
	sum := crc32.New(crc32.MakeTable(crc32.Castagnoli))
	n, err := io.Copy(sum, f)
	return fmt.Sprintf("%08x%x", sum.Sum32(), n), err
}

func (r *Router) forget() {
	if r.control != nil {
		r.control.close()
	}
	r.control, r.told = nil, nil
	r.hasSentCertificates = false
}

// send sends configuration changes to the proxy process. It starts a proxy process if none of this build is running.
func (r *Router) send(ctx context.Context) error {
	if r.control == nil {
		if err := r.find(ctx); err != nil {
			return err
		}
	}
	if err := r.sendCertificates(ctx); err != nil {
		return err
	}
	want := r.servable()
	u, any := difference(r.told, want)
	if !any {
		return nil
	}
	u.API = r.cfg.API
	if err := r.control.call(ctx, "update", u, nil); err != nil {
		return fmt.Errorf("send the configuration changes to the reverse proxy process: %w", err)
	}
	r.told = &want
	return nil
}

// find connects to the proxy process of this build, and starts the process if it is not running.
func (r *Router) find(ctx context.Context) (err error) {
	if r.build == "" {
		if r.build, err = buildOf("/proc/self/exe"); err != nil {
			return err
		}
	}
	name := "control-" + r.build + ".sock"
	c, err := r.dir.dial(ctx, name)
	switch {
	case err == nil:
		_ = c.Close()
	case isNotListening(err):
		if err := r.start(name); err != nil {
			return err
		}
	default:
		return fmt.Errorf("connect to the reverse proxy process: %w", err)
	}
	r.control = newPeer(r.dir, name)
	return nil
}

// start starts a proxy process. The process inherits its control socket, so the daemon can send it the
// configuration immediately.
func (r *Router) start(name string) error {
	if len(r.cfg.Command) == 0 {
		return errors.New("no command is configured to start the reverse proxy process")
	}
	l, err := r.dir.listen(name)
	if err != nil {
		return err
	}
	defer l.Close()
	if err := helper.StartWithSocket(r.cfg.Command, r.cfg.Dir, l); err != nil {
		return fmt.Errorf("start the reverse proxy process: %w", err)
	}
	return nil
}

// end stops the proxy process, regardless of its build, by taking over its listeners and closing them. The
// process exits after its last request has finished.
func (r *Router) end(ctx context.Context) error {
	err := takeFrom(ctx, r.dir, func(from handoverState) error {
		for _, l := range from.listeners {
			_ = l.Close()
		}
		return nil
	})
	r.forget()
	if err != nil {
		return fmt.Errorf("stop the reverse proxy process: %w", err)
	}
	r.told, r.trouble = &wanted{}, nil
	return nil
}

// difference returns the update that changes the reverse proxy process from the configuration that it was
// last sent (the parameter "told") to the desired configuration ("want"). If no configuration has been sent
// yet, the update contains the full configuration.
func difference(told *wanted, want wanted) (u update, any bool) {
	u.Ports, u.Proxies, u.Subnets, u.Console = want.ports, want.proxies, want.subnets, want.console
	u.OutOfService = want.outOfService
	if told == nil || !told.appLogins.Equal(want.appLogins) {
		u.AppLogins = &want.appLogins
	}
	if told == nil {
		u.All, u.Set = true, want.services
		return u, true
	}
	elsewhere := told.ports != want.ports || told.console != want.console || told.outOfService != want.outOfService ||
		!slices.Equal(told.proxies, want.proxies) || !slices.Equal(told.subnets, want.subnets) || u.AppLogins != nil
	old, now := told.services, want.services // Both lists are sorted by service ID.
	if len(old) == len(now) && len(old) > 0 && &old[0] == &now[0] {
		return u, elsewhere
	}
	for len(old) > 0 || len(now) > 0 {
		switch {
		case len(now) == 0 || len(old) > 0 && old[0].ID < now[0].ID:
			u.Gone, old = append(u.Gone, old[0].ID), old[1:]
		case len(old) == 0 || now[0].ID < old[0].ID:
			u.Set, now = append(u.Set, now[0]), now[1:]
		default:
			if !sameService(old[0], now[0]) {
				u.Set = append(u.Set, now[0])
			}
			old, now = old[1:], now[1:]
		}
	}
	return u, len(u.Gone)+len(u.Set) > 0 || elsewhere
}

// sameService reports whether two versions of a service are equal. Successive node states share unchanged
// data, so both versions usually point to the same map and the same array.
func sameService(a, b lb.HTTPService) bool {
	if !sameBackends(a.Backends, b.Backends) || !sameLabels(a.Labels, b.Labels) {
		return false
	}
	a.Backends, a.Labels, b.Backends, b.Labels = nil, nil, nil, nil
	return reflect.DeepEqual(a, b) // DeepEqual also covers fields that are added in the future.
}

func sameBackends(a, b []lb.HTTPBackend) bool {
	return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0] || slices.Equal(a, b))
}

func sameLabels(a, b map[string]string) bool {
	if reflect.ValueOf(a).UnsafePointer() == reflect.ValueOf(b).UnsafePointer() {
		return true
	}
	if len(a) != len(b) {
		return false
	}
	for k, v := range a {
		if w, ok := b[k]; !ok || v != w {
			return false
		}
	}
	return true
}

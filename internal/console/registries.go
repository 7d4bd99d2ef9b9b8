package console

import (
	"context"

	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/service/rollout/manage"
)

func registryArea() area {
	const login = "registry login --username {username} --password-stdin {host}"
	return area{
		pages: map[string]page{"/registries": {template: "registries", title: "Registries", load: registryList}},
		actions: map[string]action{
			"add-registry": {needs: "update registry", label: "Add registry", command: login, run: storeRegistryLogin, style: primary},
			"rotate-registry": {
				needs: "update registry", label: "Rotate", command: "registry login {host}", run: storeRegistryLogin,
				title: "Rotate the login for {host}?", plan: planRegistryRotation,
				ask: "All nodes pull images with the new login. If the registry refuses it, the old login is kept.",
			},
			"remove-registry": {
				needs: "remove registry", label: "Remove", command: "registry logout {host}", run: removeRegistryLogin, style: danger,
				title: "Remove the login for {host}?",
				ask:   "Running tasks continue. New tasks that need this login to pull their image fail to start.",
			},
		},
	}
}

func registryList(v *visit) (any, error) {
	all, err := v.cluster.Registries(v.Context())
	return search(v, all, func(r endpoint.RegistryInfo) string { return r.Host + " " + r.Username }), err
}

func planRegistryRotation(_ *visit, c *confirmation) error {
	c.Inputs = []input{
		{Name: "username", Label: "User name", Value: c.Fields.Get("username"), Required: true},
		{Name: "password", Label: "New password or access token", Type: "password", Required: true},
		{Name: "no-check", Label: "Do not verify the login (--no-check)", Type: "checkbox"},
	}
	c.Fields.Del("username")
	return nil
}

func storeRegistryLogin(ctx context.Context, o *operation) (err error) {
	login := endpoint.RegistryLogin{Host: o.field("host"), Username: o.field("username"), Password: secret.New(o.form.Get("password"))}
	if !o.form.Has("no-check") {
		if login, err = manage.VerifyLogin(ctx, o.Docker, login); err != nil {
			return err
		}
	}
	return o.report("The login was stored.", o.Cluster.SetRegistry(ctx, login))
}

func removeRegistryLogin(ctx context.Context, o *operation) error {
	return o.report(o.field("host"), o.Cluster.RemoveRegistry(ctx, o.field("host")))
}

package httpapi

import (
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

const deployStackFile = "stack deploy --resolve-image never -c compose.yaml shop"

func TestStackFileGetsItsRestrictions(t *testing.T) {
	const confined = "network_mode: none, security_opt: ['no-new-privileges:true']"
	for name, before := range map[string]string{"new service": "", "new fields": webWith("init: false")} {
		t.Run(name, func(t *testing.T) {
			u := newProjectUser(t, map[string]string{"shop/compose.yaml": before})
			if before != "" {
				u.run("shop", deployStackFile, 0)
			}
			u.write("shop/compose.yaml", webWith("init: false, "+confined))
			u.run("shop", deployStackFile, 0, "!Warning")
			web := u.storedService("shop_web")
			task := web.Spec.TaskTemplate
			if web.Spec.Labels[api.NetworkModeLabel] != "none" || len(task.Networks) > 0 || !task.ContainerSpec.Privileges.NoNewPrivileges {
				t.Fatalf("the service is not confined: %+v", web.Spec)
			}
			u.run("shop", deployStackFile, 0, "!Warning")
			if u.storedService("shop_web").Revision != web.Revision {
				t.Error("the same file has replaced the tasks")
			}
			u.write("shop/compose.yaml", webWith(confined+", ports: ['8080:80']"))
			u.run("shop", deployStackFile, 1, `would run without "network_mode: none"`)
		})
	}
}

func TestIgnoredSettingIsAskedOnce(t *testing.T) {
	for _, fields := range []string{"security_opt: ['seccomp=own.json']", "network_mode: 'container:vpn'", "healthcheck: {test: [curl, x]}"} {
		t.Run(fields, func(t *testing.T) {
			u := newProjectUser(t, map[string]string{"shop/compose.yaml": webWith(fields)})
			u.run("shop", deployStackFile, 1, "service shop_web would run without")
			u.run("shop", deployStackFile+" --yes", 0)
			u.write("shop/compose.yaml", webWith(fields+", environment: [A=1]"))
			u.run("shop", deployStackFile, 0, "Warning", "!would run without")
		})
	}
}

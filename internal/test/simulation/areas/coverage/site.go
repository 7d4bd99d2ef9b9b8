package coverage

import (
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
)

// trySite gives a service a generated domain, the labels of a public site and its own pages, and uses maintenance mode.
func trySite(t *trial, _ story.Args) {
	t.run("swarm update --domain apps.test")
	t.atEnd("config rm NAME")
	t.feed("config create NAME -", "<h1>{{message}}</h1>")
	flags := "--config NAME --label " + api.HTTPLabel + "=auto"
	for _, label := range []string{
		api.CompressLabel + "=true", api.HSTSLabel + "=true", api.RateLimitLabel + "=100/1m", api.RedirectFromLabel + "=www.NAME.test",
		api.HeaderLabelPrefix + "X-Frame-Options=DENY", api.ErrorPageLabel + "=NAME", api.MaintenancePageLabel + "=NAME",
	} {
		flags += " --label " + label
	}
	t.startService(flags, t.Image("web:1"))
	t.expectOutput("http ls", 0, t.name+".apps.test", "www."+t.name+".test")
	t.run("http maintenance on --message soon --allow 192.0.2.7 NAME")
	t.run("service update --quiet --env-add A=1 NAME")
	t.expectOutput("http ls", 0, "in maintenance mode")
	t.run("http maintenance off NAME")
}

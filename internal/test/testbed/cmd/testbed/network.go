package main

import (
	"fmt"
	"net/netip"

	"github.com/urfave/cli/v2"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

func siteCommand() *cli.Command {
	return &cli.Command{Name: "site", Usage: "put hosts behind a router with NAT", Subcommands: []*cli.Command{
		{Name: "add", Usage: "make a site, and move hosts to it", ArgsUsage: "SITE [HOST...]", Action: addSite, Flags: []cli.Flag{
			&cli.StringFlag{Name: "nat", Value: string(testbed.PortRestricted), Usage: fmt.Sprint("one of ", testbed.NATs())},
			&cli.StringFlag{Name: "subnet", Value: "192.168.1.0/24"},
		}},
		{Name: "move", Usage: "move a host to a site, or back to the public network", ArgsUsage: "HOST [SITE]", Action: move},
		{Name: "renumber", Usage: "change the public address", ArgsUsage: "SITE", Action: onSite(func(c *cli.Context, s *testbed.Site) error {
			return s.ChangeAddress(c.Context)
		})},
		{Name: "forget", Usage: "drop all mappings", ArgsUsage: "SITE", Action: onSite(func(c *cli.Context, s *testbed.Site) error {
			return s.ForgetMappings(c.Context)
		})},
		{Name: "faults", Usage: "replace the router's faults; without flags, it has none", ArgsUsage: "SITE", Flags: []cli.Flag{
			&cli.BoolFlag{Name: "block-udp"},
			&cli.IntFlag{Name: "mtu"},
			&cli.BoolFlag{Name: "black-hole", Usage: "drop fragments, and send no ICMP for packets that are too large"},
			&cli.BoolFlag{Name: "portal", Usage: "be a captive portal"},
		}, Action: onSite(func(c *cli.Context, s *testbed.Site) error {
			return s.SetFaults(c.Context, testbed.Faults{
				BlockUDP: c.Bool("block-udp"), MTU: c.Int("mtu"), BlackHole: c.Bool("black-hole"), Portal: c.Bool("portal"),
			})
		})},
	}}
}

func onSite(act func(*cli.Context, *testbed.Site) error) cli.ActionFunc {
	return func(c *cli.Context) error {
		if c.NArg() != 1 {
			return fmt.Errorf("usage: testbed site %s [FLAGS] SITE", c.Command.Name)
		}
		bed, err := testbed.Open(c.String("bed"), zap.NewNop())
		if err != nil {
			return err
		}
		site, err := bed.Site(c.Args().First())
		if err != nil {
			return err
		}
		return act(c, site)
	}
}

func addSite(c *cli.Context) error {
	bed, err := testbed.Open(c.String("bed"), zap.NewNop())
	if err != nil {
		return err
	}
	subnet, err := netip.ParsePrefix(c.String("subnet"))
	if err != nil {
		return fmt.Errorf("--subnet: %w", err)
	}
	var hosts []*testbed.Host
	for _, name := range c.Args().Tail() {
		h, err := bed.Lookup(name)
		if err != nil {
			return err
		}
		hosts = append(hosts, h)
	}
	cfg := testbed.SiteConfig{Name: c.Args().First(), NAT: testbed.NAT(c.String("nat")), Subnet: subnet}
	if _, err := bed.AddSite(c.Context, cfg, hosts...); err != nil {
		return err
	}
	return show(bed)
}

// firstHost returns the host that the first argument names.
func firstHost(c *cli.Context) (*testbed.Bed, *testbed.Host, error) {
	bed, err := testbed.Open(c.String("bed"), zap.NewNop())
	if err != nil {
		return nil, nil, err
	}
	host, err := bed.Lookup(c.Args().First())
	return bed, host, err
}

func move(c *cli.Context) error {
	bed, host, err := firstHost(c)
	if err != nil {
		return err
	}
	var site *testbed.Site
	if c.NArg() > 1 {
		if site, err = bed.Site(c.Args().Get(1)); err != nil {
			return err
		}
	}
	return host.MoveTo(site)
}

func slowCommand() *cli.Command {
	return &cli.Command{
		Name: "slow", Usage: "slow the link of a host or site, until this command is interrupted", ArgsUsage: "HOST",
		Flags: []cli.Flag{
			&cli.DurationFlag{Name: "delay", Usage: "in each direction"},
			&cli.Float64Flag{Name: "loss", Usage: "share of the packets in each direction, from 0 to 1"},
			&cli.Uint64Flag{Name: "seed"},
		},
		Action: func(c *cli.Context) error {
			if c.NArg() != 1 {
				return fmt.Errorf("usage: testbed slow [FLAGS] %s", c.Command.ArgsUsage)
			}
			_, host, err := firstHost(c)
			if err != nil {
				return err
			}
			if err := host.Slow(testbed.Link{Delay: c.Duration("delay"), Loss: c.Float64("loss"), Seed: c.Uint64("seed")}); err != nil {
				return err
			}
			if host.Wait(c.Context) == nil { // The testbed has been removed.
				return nil
			}
			return host.Slow(testbed.Link{})
		},
	}
}

func traffic(c *cli.Context) error {
	_, host, err := firstHost(c)
	if err != nil {
		return err
	}
	t, err := host.Traffic()
	if err != nil {
		return err
	}
	fmt.Printf("sent %d received %d\n", t.Sent, t.Received)
	return nil
}

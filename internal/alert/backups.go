package alert

import "shoal/internal/api"

func (f facts) ofBackups(v api.VolumeStatus) (all []condition) {
	inspect := "volume inspect --pretty " + v.Name
	switch b := v.Backup; {
	case b == nil:
	case b.Problem != "":
		all = append(all, condition{Alert: alert(kindBackup, v.Name, "the backup of volume "+v.Name+" fails", b.Problem, inspect)})
	case b.Overdue(f.now):
		all = append(all, condition{Alert: alert(kindBackup, v.Name, "the backup of volume "+v.Name+" is overdue", "the last one is of "+b.At.UTC().Format(timeFormat), inspect)})
	}
	return all
}

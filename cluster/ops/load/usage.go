package load

import (
	"errors"
	"os"
)

var errNoUsage = errors.New("the CPU time and memory of a process can be measured only on Linux")

// usages is a reading of the processes that take part in a run. A field is nil if it is not measured.
type usages struct{ leader, others, generator *Usage }

func (g *generator) usage() usages {
	if g.cfg.PID == 0 {
		return usages{}
	}
	return usages{g.meanUsage(g.cfg.PID), g.meanUsage(g.cfg.Others...), g.meanUsage(os.Getpid())}
}

// meanUsage returns nil if there are no processes or one cannot be read.
func (g *generator) meanUsage(pids ...int) *Usage {
	if len(pids) == 0 {
		return nil
	}
	var mean Usage
	n := float64(len(pids))
	for _, pid := range pids {
		u, err := ReadUsage(pid)
		if err != nil {
			g.countError(err.Error())
			return nil
		}
		mean.CPUSeconds += u.CPUSeconds / n
		mean.RSSMB += u.RSSMB / n
		mean.AnonMB += u.AnonMB / n
	}
	return &mean
}

// since returns the usage for count requests between two readings, or nil if either is nil.
func (u *Usage) since(before *Usage, count int) *Usage {
	if u == nil || before == nil {
		return nil
	}
	delta := *u
	delta.CPUSeconds -= before.CPUSeconds
	if delta.CPUSeconds > 0 && count > 0 {
		delta.PerCPUSecond = float64(count) / delta.CPUSeconds
		delta.EachMicros = 1e6 / delta.PerCPUSecond
	}
	return &delta
}

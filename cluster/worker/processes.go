package worker

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/semaphore"

	"raftmaster/cluster/config"
	"raftmaster/cluster/internal/eventloop"
	"raftmaster/cluster/worker/launcher"
	"raftmaster/cluster/worker/runner"
	"raftmaster/transport/spark/sparkmsg"
)

// maxStarts limits concurrent starts, so that a burst of launches does not overload the machine.
const maxStarts = 8

// processes implements Processes with real processes.
type processes struct {
	log          hclog.Logger
	loop         *eventloop.Loop
	runner       *runner.Runner
	local        *runner.LocalDirs
	cleaner      *runner.Cleaner
	rolling      *runner.Rolling
	workDir      string
	cleanup      config.WorkerCleanup
	spark4       bool          // some status messages differ between Spark 3 and 4
	driverGrace  time.Duration // spark.worker.driverTerminateTimeout
	fetchTimeout time.Duration // spark.files.fetchTimeout

	ctx      context.Context // canceled by close
	cancel   context.CancelFunc
	starts   *semaphore.Weighted
	cleaning sync.Mutex // held during a cleanup pass
	wg       sync.WaitGroup

	exitFile runner.ExitFile
	unsaved  atomic.Pointer[[]runner.DriverExit] // the latest list that no goroutine has begun to write, or nil
	saving   sync.Mutex                          // held while exitFile is written

	// These belong to the checks in machine.go.
	failedSinceCheck atomic.Bool // a process has failed since Java was last found to work
	awaitingRepair   atomic.Bool
	repaired         func() // runs on the loop

	builder *launcher.Worker // set before the Core starts
}

func (w *Worker) newProcesses() (*processes, error) {
	s := w.cfg.Settings
	local, err := w.runner.NewLocalDirs(s.LocalDirs)
	if err != nil {
		return nil, err
	}
	major, _ := sparkmsg.MinorRelease(w.cfg.Home.Release)
	ctx, cancel := context.WithCancel(context.Background())
	return &processes{
		log: w.log, loop: w.loop, runner: w.runner, local: local, rolling: rollingOf(s.Rolling),
		cleaner: runner.NewCleaner(s.WorkDir, s.Cleanup.AppDataTTL), workDir: s.WorkDir, cleanup: s.Cleanup,
		spark4: major >= 4, driverGrace: s.DriverTerminateTimeout, fetchTimeout: s.FetchTimeout,
		ctx: ctx, cancel: cancel, starts: semaphore.NewWeighted(maxStarts),
		exitFile: runner.ExitFileOf(s.WorkDir, s.Host, int(w.self.Port)),
		repaired: func() { w.core.machineRepaired() },
	}, nil
}

// rollingOf returns the runner's policy for the settings, or nil if logs are not rolled.
func rollingOf(r config.WorkerRolling) *runner.Rolling {
	switch r.Strategy {
	case config.RollingTime:
		return &runner.Rolling{Interval: r.Interval, MaxRetained: r.MaxRetainedFiles, Compress: r.Compress}
	case config.RollingSize:
		return &runner.Rolling{MaxSize: r.MaxBytes, MaxRetained: r.MaxRetainedFiles, Compress: r.Compress}
	}
	return nil
}

// close waits for all goroutines and removes the local directories. The runner must have been shut down.
func (p *processes) close() error {
	p.cancel()
	p.wg.Wait()
	return p.local.Close()
}

// process implements Process by canceling a context.
type process context.CancelFunc

func (p process) Kill() { p() }

// supervise calls run on a new goroutine and posts its result to ended. Meanwhile it protects the directory dirName
// from the cleaner.
func supervise[End any](p *processes, dirName string, run func(context.Context) End, ended func(End)) Process {
	ctx, cancel := context.WithCancel(p.ctx)
	p.cleaner.Hold(dirName)
	p.wg.Go(func() {
		defer cancel()
		end := run(ctx)
		p.cleaner.Release(dirName)
		p.loop.Post(func() { ended(end) })
	})
	return process(cancel)
}

// StartExecutor implements Processes.
func (p *processes) StartExecutor(l launcher.ExecutorSpec, started func(int), ended func(ExecutorEnd)) Process {
	return supervise(p, executorKey{l.AppID, l.ExecutorID}.String(), func(ctx context.Context) ExecutorEnd {
		return p.runExecutor(ctx, &l, started)
	}, ended)
}

// removeScratch deletes in the background what an executor has left in its local directories.
func (p *processes) removeScratch(l *launcher.ExecutorSpec) {
	if !p.cleanup.AfterExecutorExit {
		return
	}
	p.wg.Go(func() {
		if err := p.local.RemoveScratch(l.AppID, l.LocalDirs, p.cleanup.KeepRDDBlocks); err != nil {
			p.log.Warn("failed to remove scratch files", "app_id", l.AppID, "executor_id", l.ExecutorID, "error", err)
		}
	})
}

func (p *processes) runExecutor(ctx context.Context, l *launcher.ExecutorSpec, started func(int)) ExecutorEnd {
	proc, err := p.startExecutor(ctx, l)
	l.Command = sparkmsg.Command{} // large, and not needed while the executor runs
	if err != nil {
		p.removeScratch(l)
	}
	switch {
	case err != nil && ctx.Err() != nil:
		return p.killed(l)
	case err != nil:
		err = p.explainFailedStart(ctx, err)
		p.log.Error("failed to start executor", "app_id", l.AppID, "executor_id", l.ExecutorID, "error", err)
		message := err.Error()
		if p.spark4 {
			message = "Error running executor: " + message
		}
		return ExecutorEnd{State: sparkmsg.ExecutorFailed, Message: message}
	}
	pid := proc.Pid()
	p.loop.Post(func() { started(pid) })
	exit := proc.Wait(ctx, runner.DefaultGrace)
	end := ExecutorEnd{State: sparkmsg.ExecutorExited, Message: fmt.Sprintf("Command exited with code %d", exit.Code)}
	if exit.Hint != "" {
		end.Message += ": " + exit.Hint
	}
	if ctx.Err() != nil {
		end = p.killed(l)
	} else if exit.Code != 0 {
		p.failedSinceCheck.Store(true)
	}
	if exit.Orphaned {
		p.log.Warn("Failed to terminate process; this process will likely be orphaned.",
			"pid", pid, "app_id", l.AppID, "executor_id", l.ExecutorID)
		return end
	}
	p.removeScratch(l)
	end.ExitStatus = new(int32(exit.Code))
	return end
}

// killed returns the outcome that Spark's worker reports for a killed executor. Only Spark 4 includes a message.
func (p *processes) killed(l *launcher.ExecutorSpec) ExecutorEnd {
	end := ExecutorEnd{State: sparkmsg.ExecutorKilled}
	if p.spark4 {
		end.Message = fmt.Sprintf("Runner thread for executor %s/%d interrupted", l.AppID, l.ExecutorID)
	}
	return end
}

// startExecutor creates the directories, builds the command and starts it.
func (p *processes) startExecutor(ctx context.Context, l *launcher.ExecutorSpec) (_ *runner.Process, err error) {
	if err := p.starts.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer p.starts.Release(1)
	if err := p.checkMachine(ctx); err != nil {
		return nil, err
	}
	l.Dir = filepath.Join(p.workDir, l.AppID, strconv.Itoa(int(l.ExecutorID)))
	if err := os.MkdirAll(l.Dir, runner.DirMode); err != nil {
		return nil, fmt.Errorf("failed to create directory %s: %w", l.Dir, err)
	}
	defer func() {
		if err != nil { // repeated launches must not fill the work directory
			if l.ResourcesFile != "" {
				_ = os.Remove(l.ResourcesFile)
			}
			_ = os.Remove(l.Dir) // fails if another instance has files there
		}
	}()
	l.LocalDirs, err = p.local.Create(l.AppID)
	if err != nil {
		return nil, err
	}
	l.ResourcesFile, err = launcher.WriteResourcesFile(l.Dir, launcher.ComponentExecutor, l.Resources)
	if err != nil {
		return nil, err
	}
	cmd, err := p.builder.Executor(*l)
	if err != nil {
		return nil, err
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	spec := specOf(fmt.Sprintf("%s/%d", l.AppID, l.ExecutorID), p.builder.Protect(cmd))
	spec.TruncateStderr = true
	spec.Rolling = p.rolling
	return p.runner.Start(spec)
}

func specOf(name string, c launcher.Command) runner.Spec {
	return runner.Spec{
		Name: name, Argv: c.Argv, Env: c.Env, ArgFile: c.ArgFile, ArgFileIndex: c.ArgFileIndex, Dir: c.Dir,
		Header: c.LogHeader,
	}
}

// StartDriver implements Processes.
func (p *processes) StartDriver(l *sparkmsg.LaunchDriver, started func(int), ended func(DriverEnd)) Process {
	plan := runner.DriverPlan{
		Supervise: l.DriverDesc.Supervise, Grace: p.driverGrace,
		Prepare: func(ctx context.Context) (runner.Spec, error) { return p.prepareDriver(ctx, l) },
		Started: func(pid int) {
			p.log.Info("started driver", "driver_id", l.DriverID, "pid", pid)
			p.loop.Post(func() { started(pid) })
		},
	}
	return supervise(p, l.DriverID, func(ctx context.Context) DriverEnd {
		state, err := p.runner.RunDriver(ctx, plan)
		if err != nil {
			return DriverEnd{State: state, Error: p.explainFailedStart(ctx, err).Error()}
		}
		if state == sparkmsg.DriverFailed {
			p.failedSinceCheck.Store(true)
		}
		return DriverEnd{State: state}
	}, ended)
}

// prepareDriver creates the directory, fetches the jar and builds the command.
func (p *processes) prepareDriver(ctx context.Context, l *sparkmsg.LaunchDriver) (runner.Spec, error) {
	if err := p.checkMachine(ctx); err != nil {
		return runner.Spec{}, err
	}
	dir := filepath.Join(p.workDir, l.DriverID)
	if err := os.MkdirAll(dir, runner.DirMode); err != nil {
		return runner.Spec{}, fmt.Errorf("failed to create directory %s: %w", dir, err)
	}
	jar, err := runner.Fetch(ctx, l.DriverDesc.JarURL, dir, p.fetchTimeout)
	if err != nil {
		return runner.Spec{}, err
	}
	file, err := launcher.WriteResourcesFile(dir, launcher.ComponentDriver, l.Resources)
	if err != nil {
		return runner.Spec{}, err
	}
	command := l.DriverDesc.Command
	var dropped []sparkmsg.EnvVar
	command.Environment, dropped = launcher.DropMissingPaths(command.Environment)
	for _, v := range dropped {
		p.log.Warn("submitter's path does not exist here, using the worker's environment",
			"driver_id", l.DriverID, "variable", v.Name, "path", v.Value)
	}
	cmd, err := p.builder.Driver(launcher.DriverSpec{
		DriverID: l.DriverID, MemoryMB: l.DriverDesc.Mem, Command: command, UserJar: jar, Dir: dir, ResourcesFile: file,
	})
	if err != nil {
		return runner.Spec{}, err
	}
	return specOf(l.DriverID, p.builder.Protect(cmd)), nil
}

// SaveExits implements Processes. close waits for the write.
func (p *processes) SaveExits(exits []runner.DriverExit) {
	if p.unsaved.Swap(&exits) != nil {
		return // A goroutine is already waiting to write the latest list.
	}
	p.wg.Go(func() {
		p.saving.Lock()
		defer p.saving.Unlock()
		if err := p.exitFile.Save(*p.unsaved.Swap(nil)); err != nil {
			p.log.Warn("failed to save the exits of drivers, a restart may lose them", "error", err)
		}
	})
}

// loadExits returns what earlier workers at this address have saved. Without it, the worker is as good as Spark's.
func (p *processes) loadExits() []runner.DriverExit {
	exits, err := p.exitFile.Load()
	if err != nil {
		p.log.Warn("failed to load the exits of drivers, a supervised one may run again", "error", err)
	}
	return exits
}

// ForgetApplication implements Processes.
func (p *processes) ForgetApplication(appID string) {
	p.wg.Go(func() {
		if err := p.local.Remove(appID, p.cleaner.Held); err != nil {
			p.log.Warn("failed to remove local directories", "app_id", appID, "error", err)
		}
	})
}

// removeLeftovers removes the local directories of previous workers in the background.
func (p *processes) removeLeftovers() {
	p.wg.Go(func() {
		if err := p.local.RemoveLeftovers(p.ctx); err != nil && p.ctx.Err() == nil {
			p.log.Warn("failed to remove local directories of a previous worker", "error", err)
		}
	})
}

// CleanWorkDir implements Processes. It does nothing if the previous pass is still running.
func (p *processes) CleanWorkDir() {
	if !p.cleaning.TryLock() {
		return
	}
	p.wg.Go(func() {
		defer p.cleaning.Unlock()
		removed, err := p.cleaner.Clean(p.ctx)
		for _, name := range removed {
			p.log.Info("Removing directory: " + filepath.Join(p.workDir, name))
		}
		if err != nil && p.ctx.Err() == nil {
			p.log.Error("App dir cleanup failed", "error", err)
		}
	})
}

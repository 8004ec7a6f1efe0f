package fsm

import "fmt"

// CommandType is the first byte of a log entry. The numbers are part of the log format and are never reused.
type CommandType uint8

// Command types.
const (
	TypeRegisterWorker       CommandType = 1
	TypeRemoveWorker         CommandType = 2
	TypeReapWorkers          CommandType = 3
	TypeRegisterApplication  CommandType = 4
	TypeFinishApplication    CommandType = 5
	TypeConfirmApplication   CommandType = 6
	TypePlaceExecutors       CommandType = 7
	TypeExecutorChanged      CommandType = 8
	TypeSetTargets           CommandType = 9
	TypeKillExecutors        CommandType = 10
	TypeReconcileWorker      CommandType = 11
	TypeDecommissionWorkers  CommandType = 12
	TypeLaunchReceipts       CommandType = 13
	TypeCheckDigest          CommandType = 14
	TypeExcludeWorker        CommandType = 15
	TypeSetRelease           CommandType = 16
	TypeLeaderElected        CommandType = 17
	TypeClearCompleted       CommandType = 19
	TypeStageRestore         CommandType = 20
	TypeCommitRestore        CommandType = 21
	TypeRaiseProtocolVersion CommandType = 22
	TypeMarkUndialable       CommandType = 23
	TypeRecordEvent          CommandType = 24
	TypeSubmitDriver         CommandType = 32
	TypeRequestKillDriver    CommandType = 33
	TypeKillAllDrivers       CommandType = 34
	TypeDriverChanged        CommandType = 35
	TypePlaceDrivers         CommandType = 36
	TypeDrainHost            CommandType = 37
	TypeClearExclusions      CommandType = 38
)

// commandSpec describes how to decode and apply one type of command.
type commandSpec struct {
	name   string
	decode func(body []byte) (Command, error)
	apply  func(*tx, Command) (any, error)
}

func newSpec[C Command](name string, apply func(*tx, C) (any, error)) commandSpec {
	return commandSpec{
		name: name,
		decode: func(body []byte) (Command, error) {
			var c C
			err := decodeMsgpack(body, &c)
			return c, err
		},
		apply: func(t *tx, cmd Command) (any, error) { return apply(t, cmd.(C)) },
	}
}

// commandSpecs is the registry of commands. It is filled by init because the apply functions refer back to it through
// CommandType.String.
var commandSpecs map[CommandType]commandSpec

func init() {
	commandSpecs = map[CommandType]commandSpec{
		TypeRegisterWorker:       newSpec("RegisterWorker", (*tx).registerWorker),
		TypeRemoveWorker:         newSpec("RemoveWorker", (*tx).removeWorkerCommand),
		TypeReapWorkers:          newSpec("ReapWorkers", (*tx).reapWorkers),
		TypeRegisterApplication:  newSpec("RegisterApplication", (*tx).registerApplication),
		TypeFinishApplication:    newSpec("FinishApplication", (*tx).finishApplicationCommand),
		TypeConfirmApplication:   newSpec("ConfirmApplication", (*tx).confirmApplication),
		TypePlaceExecutors:       newSpec("PlaceExecutors", (*tx).placeExecutors),
		TypeExecutorChanged:      newSpec("ExecutorChanged", (*tx).executorChanged),
		TypeSetTargets:           newSpec("SetTargets", (*tx).setTargets),
		TypeKillExecutors:        newSpec("KillExecutors", (*tx).killExecutors),
		TypeReconcileWorker:      newSpec("ReconcileWorker", (*tx).reconcileWorker),
		TypeDecommissionWorkers:  newSpec("DecommissionWorkers", (*tx).decommissionWorkers),
		TypeLaunchReceipts:       newSpec("LaunchReceipts", (*tx).launchReceipts),
		TypeCheckDigest:          newSpec("CheckDigest", (*tx).checkDigest),
		TypeExcludeWorker:        newSpec("ExcludeWorker", (*tx).excludeWorker),
		TypeSetRelease:           newSpec("SetRelease", (*tx).setRelease),
		TypeLeaderElected:        newSpec("LeaderElected", (*tx).leaderElected),
		TypeClearCompleted:       newSpec("ClearCompleted", (*tx).clearCompleted),
		TypeStageRestore:         newSpec("StageRestore", (*tx).stageRestore),
		TypeCommitRestore:        newSpec("CommitRestore", (*tx).commitRestore),
		TypeRaiseProtocolVersion: newSpec("RaiseProtocolVersion", (*tx).raiseProtocolVersion),
		TypeMarkUndialable:       newSpec("MarkUndialable", (*tx).markUndialable),
		TypeSubmitDriver:         newSpec("SubmitDriver", (*tx).submitDriver),
		TypeRequestKillDriver:    newSpec("RequestKillDriver", (*tx).requestKillDriver),
		TypeKillAllDrivers:       newSpec("KillAllDrivers", (*tx).killAllDrivers),
		TypeDriverChanged:        newSpec("DriverChanged", (*tx).driverChanged),
		TypePlaceDrivers:         newSpec("PlaceDrivers", (*tx).placeDrivers),
		TypeDrainHost:            newSpec("DrainHost", (*tx).drainHost),
		TypeClearExclusions:      newSpec("ClearExclusions", (*tx).clearExclusions),
		TypeRecordEvent:          newSpec("RecordEvent", (*tx).recordEvent),
	}
}

// String returns the name of the command, or "CommandType(N)" for an unknown type.
func (t CommandType) String() string {
	if spec, ok := commandSpecs[t]; ok {
		return spec.name
	}
	return fmt.Sprintf("CommandType(%d)", uint8(t))
}

// maxBytes returns the size limit of an entry of this type.
func (t CommandType) maxBytes() int {
	if t == TypeRegisterApplication || t == TypeSubmitDriver {
		return MaxPayloadCommandBytes
	}
	return MaxCommandBytes
}

// Type implements Command.
func (RegisterWorker) Type() CommandType { return TypeRegisterWorker }

// Type implements Command.
func (RemoveWorker) Type() CommandType { return TypeRemoveWorker }

// Type implements Command.
func (MarkUndialable) Type() CommandType { return TypeMarkUndialable }

// Type implements Command.
func (ReapWorkers) Type() CommandType { return TypeReapWorkers }

// Type implements Command.
func (RegisterApplication) Type() CommandType { return TypeRegisterApplication }

// Type implements Command.
func (FinishApplication) Type() CommandType { return TypeFinishApplication }

// Type implements Command.
func (ConfirmApplication) Type() CommandType { return TypeConfirmApplication }

// Type implements Command.
func (PlaceExecutors) Type() CommandType { return TypePlaceExecutors }

// Type implements Command.
func (ExecutorChanged) Type() CommandType { return TypeExecutorChanged }

// Type implements Command.
func (SetTargets) Type() CommandType { return TypeSetTargets }

// Type implements Command.
func (KillExecutors) Type() CommandType { return TypeKillExecutors }

// Type implements Command.
func (ReconcileWorker) Type() CommandType { return TypeReconcileWorker }

// Type implements Command.
func (DecommissionWorkers) Type() CommandType { return TypeDecommissionWorkers }

// Type implements Command.
func (LaunchReceipts) Type() CommandType { return TypeLaunchReceipts }

// Type implements Command.
func (CheckDigest) Type() CommandType { return TypeCheckDigest }

// Type implements Command.
func (ExcludeWorker) Type() CommandType { return TypeExcludeWorker }

// Type implements Command.
func (SetRelease) Type() CommandType { return TypeSetRelease }

// Type implements Command.
func (LeaderElected) Type() CommandType { return TypeLeaderElected }

// Type implements Command.
func (ClearCompleted) Type() CommandType { return TypeClearCompleted }

// Type implements Command.
func (StageRestore) Type() CommandType { return TypeStageRestore }

// Type implements Command.
func (CommitRestore) Type() CommandType { return TypeCommitRestore }

// Type implements Command.
func (RaiseProtocolVersion) Type() CommandType { return TypeRaiseProtocolVersion }

// Type implements Command.
func (SubmitDriver) Type() CommandType { return TypeSubmitDriver }

// Type implements Command.
func (RequestKillDriver) Type() CommandType { return TypeRequestKillDriver }

// Type implements Command.
func (KillAllDrivers) Type() CommandType { return TypeKillAllDrivers }

// Type implements Command.
func (DriverChanged) Type() CommandType { return TypeDriverChanged }

// Type implements Command.
func (PlaceDrivers) Type() CommandType { return TypePlaceDrivers }

// Type implements Command.
func (DrainHost) Type() CommandType { return TypeDrainHost }

// Type implements Command.
func (ClearExclusions) Type() CommandType { return TypeClearExclusions }

// Type implements Command.
func (RecordEvent) Type() CommandType { return TypeRecordEvent }

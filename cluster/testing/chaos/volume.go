package chaos

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"golang.org/x/sys/unix"
)

const (
	// volumeBytes is the size of a master's file system. Only the used part takes memory.
	volumeBytes = 1 << 30
	// mountOptions keep ext4 from writing a renamed or truncated file that was not synced, and free the memory of
	// deleted files.
	mountOptions = "noauto_da_alloc,discard,noinit_itable"
	// reservedBlocks replaces the 16 MiB that ext4 keeps for itself, although statfs reports them as free for root.
	reservedBlocks = "64"
	fillerName     = "filler"

	// EXT4_IOC_SHUTDOWN and EXT4_GOING_FLAGS_NOLOGFLUSH, from linux/ext4.h.
	ext4Shutdown   = 0x8004587D
	ext4NoLogFlush = 2
)

// volume is an ext4 file system on a loop device, whose image is a file in memory without a name. The kernel frees all
// of it when the mount namespace and this process have ended.
type volume struct {
	dir    string
	image  *os.File
	device *os.File // nil unless it is mounted
}

// newVolume creates a file system and mounts it at dir. It needs root.
func newVolume(dir string) (*volume, error) {
	fd, err := unix.MemfdCreate("volume", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("memfd_create", err)
	}
	v := &volume{dir: dir, image: os.NewFile(uintptr(fd), "image of "+dir)}
	if err := v.format(); err != nil {
		return nil, errors.Join(err, v.close())
	}
	if err := v.mount(); err != nil {
		return nil, errors.Join(err, v.close())
	}
	return v, nil
}

func (v *volume) format() error {
	if err := v.image.Truncate(volumeBytes); err != nil {
		return err
	}
	mkfs := exec.Command("mkfs.ext4", "-q", "-F", "-b", "4096", "-m", "0", "-E", "lazy_journal_init", "/proc/self/fd/3")
	mkfs.ExtraFiles = []*os.File{v.image}
	if out, err := mkfs.CombinedOutput(); err != nil {
		return fmt.Errorf("mkfs.ext4 of e2fsprogs: %w: %s", err, out)
	}
	return nil
}

// mount uses a new loop device each time, so that no cached block survives a power loss.
func (v *volume) mount() error {
	if err := os.MkdirAll(v.dir, 0o700); err != nil {
		return err
	}
	device, err := attachLoop(v.image)
	if err != nil {
		return err
	}
	if err := unix.Mount(device.Name(), v.dir, "ext4", 0, mountOptions); err != nil {
		return errors.Join(fmt.Errorf("mount %s at %s: %w", device.Name(), v.dir, err), device.Close())
	}
	v.device = device
	setting := filepath.Join("/sys/fs/ext4", filepath.Base(device.Name()), "reserved_clusters")
	return os.WriteFile(setting, []byte(reservedBlocks), 0)
}

// attachLoop returns a loop device for an image. It is detached when it is neither open nor mounted.
func attachLoop(image *os.File) (*os.File, error) {
	control, err := os.Open("/dev/loop-control")
	if err != nil {
		return nil, err
	}
	defer control.Close()
	config := unix.LoopConfig{Fd: uint32(image.Fd()), Info: unix.LoopInfo64{Flags: unix.LO_FLAGS_AUTOCLEAR}}
	for {
		number, err := unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE)
		if err != nil {
			return nil, fmt.Errorf("find a free loop device: %w", err)
		}
		device, err := os.OpenFile(fmt.Sprint("/dev/loop", number), os.O_RDWR, 0)
		if err != nil {
			return nil, err
		}
		err = unix.IoctlLoopConfigure(int(device.Fd()), &config)
		if err == nil {
			return device, nil
		}
		taken := errors.Is(err, unix.EBUSY) // by another cluster or process, since it was found
		if closeErr := device.Close(); closeErr != nil || !taken {
			return nil, errors.Join(fmt.Errorf("attach %s: %w", device.Name(), err), closeErr)
		}
	}
}

// unmount returns when the kernel has released the file system. No file in it may stay open.
func (v *volume) unmount() error {
	if err := unix.Unmount(v.dir, unix.MNT_DETACH); err != nil {
		return fmt.Errorf("unmount %s: %w", v.dir, err)
	}
	device := v.device
	v.device = nil
	defer device.Close()
	// Every master has a mount namespace with a copy of this mount. Removing the mount point detaches those.
	if err := os.Remove(v.dir); err != nil {
		return err
	}
	return within(settleLimit, func() error {
		exclusive, err := os.OpenFile(device.Name(), os.O_RDONLY|os.O_EXCL, 0)
		if err != nil {
			return fmt.Errorf("wait for the release of %s: %w", v.dir, err)
		}
		return exclusive.Close()
	})
}

func (v *volume) close() error {
	if v.device == nil {
		return v.image.Close()
	}
	return errors.Join(v.unmount(), v.image.Close())
}

// cutPower stops all writing, without flushing data or the journal. Only remount makes the volume usable again.
func (v *volume) cutPower() error {
	root, err := os.Open(v.dir)
	if err != nil {
		return err
	}
	defer root.Close()
	if err := unix.IoctlSetPointerInt(int(root.Fd()), ext4Shutdown, ext4NoLogFlush); err != nil {
		return fmt.Errorf("shut down %s: %w", v.dir, err)
	}
	return nil
}

// remount drops the page cache and replays the journal, as a reboot does.
func (v *volume) remount() error {
	if err := v.unmount(); err != nil {
		return err
	}
	return v.mount()
}

// fill gives all free blocks to a file.
func (v *volume) fill() error {
	filler, err := os.Create(filepath.Join(v.dir, fillerName))
	if err != nil {
		return err
	}
	defer filler.Close()
	for {
		err := unix.Fallocate(int(filler.Fd()), 0, 0, volumeBytes)
		if errors.Is(err, unix.ENOSPC) { // the file keeps what it has got
			return nil
		}
		if !errors.Is(err, unix.EINTR) {
			return fmt.Errorf("fill %s: got %w, want ENOSPC", v.dir, err)
		}
	}
}

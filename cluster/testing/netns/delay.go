package netns

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

const (
	// maxFrameBytes holds a frame of 64 KiB that the kernel has not segmented, with all headers.
	maxFrameBytes = 128 << 10
	// framesInFlight is the capacity of one direction of a link.
	framesInFlight = 4096
)

// relay carries the frames of links that consist of two TAP devices, and delays them. It does the work of netem, which
// many kernels lack.
type relay struct {
	delay   atomic.Int64 // of one link in one direction, in nanoseconds
	taps    []*os.File
	copiers errgroup.Group
}

type frame struct {
	due  time.Time
	data []byte
}

// connect creates two devices, each of which receives what the other sends.
func (r *relay) connect(nameA, nameB string) error {
	a, err := r.openTAP(nameA)
	if err != nil {
		return err
	}
	b, err := r.openTAP(nameB)
	if err != nil {
		return err
	}
	r.carry(a, b)
	r.carry(b, a)
	return nil
}

func (r *relay) openTAP(name string) (*os.File, error) {
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("open /dev/net/tun: %w", err)
	}
	if err := configureTAP(fd, name); err != nil {
		return nil, errors.Join(fmt.Errorf("create TAP device %s: %w", name, err), unix.Close(fd))
	}
	tap := os.NewFile(uintptr(fd), name)
	r.taps = append(r.taps, tap)
	return tap, nil
}

// configureTAP creates a device that leaves checksums and segmentation undone, as a veth pair does. That saves most of
// the CPU time of a large transfer.
func configureTAP(fd int, name string) error {
	request, err := unix.NewIfreq(name)
	if err != nil {
		return err
	}
	request.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI | unix.IFF_VNET_HDR)
	if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err != nil {
		return err
	}
	return unix.IoctlSetInt(fd, unix.TUNSETOFFLOAD, unix.TUN_F_CSUM|unix.TUN_F_TSO4)
}

// carry copies frames in one direction, in order, until the devices are closed.
func (r *relay) carry(from, to *os.File) {
	frames := make(chan frame, framesInFlight)
	r.copiers.Go(func() error {
		defer close(frames)
		buffer := make([]byte, maxFrameBytes)
		for {
			n, err := from.Read(buffer)
			if errors.Is(err, os.ErrClosed) {
				return nil
			}
			if err != nil {
				return err
			}
			frames <- frame{due: time.Now().Add(time.Duration(r.delay.Load())), data: bytes.Clone(buffer[:n])}
		}
	})
	r.copiers.Go(func() error {
		var failure error
		for f := range frames {
			time.Sleep(time.Until(f.due))
			_, err := to.Write(f.data)
			down := errors.Is(err, unix.EIO) || errors.Is(err, os.ErrClosed)
			if err != nil && !down {
				failure = err
			}
		}
		return failure
	})
}

// close removes the devices, and reports if a frame was lost for another reason than a link that was down.
func (r *relay) close() error {
	var errs []error
	for _, tap := range r.taps {
		errs = append(errs, tap.Close())
	}
	return errors.Join(append(errs, r.copiers.Wait())...)
}

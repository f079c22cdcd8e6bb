// SPDX-License-Identifier: Apache-2.0

// Finds a volume's disk, and formats it without ever overwriting data. mount-utils would format any disk that blkid does
// not recognize, also one with a damaged file system.

package main

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	utilexec "k8s.io/utils/exec"
)

const (
	defaultFileSystem = "ext4"
	sectorBytes       = 4096

	// A blank disk has only zeroes at both ends, and wherever ext4 could have a copy of its superblock.
	blankEndBytes    = 8 * mib
	blankStrideBytes = 128 * mib
	blankSamplesMax  = 1024

	// While mkfs runs, a marker lies beyond the end of the file system. It tells the remains of an interrupted mkfs
	// from data, also on another worker, and is erased before the first mount.
	markerFromEnd = mib
	marker        = "kedge-kubernetes is formatting the disk "
)

type disk struct {
	path, serial string
	number       uint64
	bytes        int64
}

// disks reads sysfs, because udev's links lag behind, and can point to a later disk with the same name.
func (p *plugin) disks() (found []*disk) {
	paths, _ := filepath.Glob(p.sysfs + "/block/*/serial")
	for _, path := range paths {
		directory := filepath.Dir(path)
		read := func(name string) string {
			content, _ := os.ReadFile(filepath.Join(directory, name)) // empty if the disk was just removed
			return strings.TrimSpace(string(content))
		}
		var major, minor uint32
		var sectors int64
		if _, err := fmt.Sscanf(read("dev")+" "+read("size"), "%d:%d %d", &major, &minor, &sectors); err == nil {
			found = append(found, &disk{"/dev/" + filepath.Base(directory), read("serial"), unix.Mkdev(major, minor),
				sectors * 512})
		}
	}
	return found
}

func (p *plugin) diskOf(id string, context map[string]string) (*disk, error) {
	serial := context[contextSerial]
	if serial == "" {
		serial = id
	}
	switch found := filter(p.disks(), func(d *disk) bool { return d.serial == serial }); len(found) {
	case 0:
		return nil, status.Errorf(codes.NotFound, "no disk has the serial number %s yet; see kedge volume show %s",
			serial, id)
	case 1:
		return found[0], nil
	}
	return nil, status.Errorf(codes.FailedPrecondition, "several disks have the serial number %s; detach the others", serial)
}

// run returns an error that contains the output.
func run(argv ...string) error {
	output, err := mounter.Exec.Command(argv[0], argv[1:]...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w: %s", argv[0], err, bytes.Join(bytes.Fields(output), []byte(" ")))
	}
	return nil
}

type fileSystem struct {
	name, options string
	magic         int64
	make          func(d *disk, kib int64) []string // must not discard, which would erase the marker
	size          func(firstSector []byte) uint64
}

var fileSystems = []*fileSystem{
	{"ext4", "defaults", unix.EXT4_SUPER_MAGIC,
		func(d *disk, kib int64) []string {
			// Small file systems would get blocks of 1 KiB, and keep them when they grow.
			return []string{"mkfs.ext4", "-q", "-F", "-b4096", "-m0", "-Enodiscard", d.path, fmt.Sprintf("%dk", kib)}
		},
		ext4Bytes},
	{"xfs", "nouuid", unix.XFS_SUPER_MAGIC, // a restored copy has the UUID of its original
		func(d *disk, kib int64) []string {
			return []string{"mkfs.xfs", "-q", "-f", "-K", "-d", fmt.Sprintf("size=%dk", kib), d.path}
		},
		xfsBytes},
}

// ext4Bytes ignores the upper half of the block count. Too small a result costs only a needless resize2fs.
func ext4Bytes(sector []byte) uint64 {
	const blockCount, logBlockKiB = 1024 + 4, 1024 + 24
	return uint64(binary.LittleEndian.Uint32(sector[blockCount:])) * 1024 << binary.LittleEndian.Uint32(sector[logBlockKiB:])
}

func xfsBytes(sector []byte) uint64 {
	const blockBytes, blockCount = 4, 8
	return uint64(binary.BigEndian.Uint32(sector[blockBytes:])) * binary.BigEndian.Uint64(sector[blockCount:])
}

// fills reports whether the file system is known to be as large as a new one on the disk would be.
func (f *fileSystem) fills(d *disk) bool {
	file, err := os.Open(d.path)
	if err != nil {
		return false
	}
	defer file.Close()
	sector := make([]byte, sectorBytes)
	_, err = file.ReadAt(sector, 0)
	return err == nil && f.size(sector) >= uint64(d.bytes-markerFromEnd)
}

func fileSystemNamed(name string) (*fileSystem, error) {
	if name == "" {
		name = defaultFileSystem
	}
	if system := find(fileSystems, func(f *fileSystem) bool { return f.name == name }); system != nil {
		return system, nil
	}
	return nil, fmt.Errorf("the file system '%s' is not supported; use ext4 or xfs", name)
}

// check makes the repairs that a boot would make. XFS needs none.
func (f *fileSystem) check(d *disk) error {
	const repaired = 1
	if f.name != "ext4" {
		return nil
	}
	err := run("e2fsck", "-p", d.path)
	if exit, ok := errors.AsType[utilexec.ExitError](err); !ok || exit.ExitStatus() != repaired {
		return err
	}
	return nil
}

// prepare returns the disk's file system, which it creates if necessary. An empty name accepts any supported one.
func (d *disk) prepare(name string, mayFormat bool) (*fileSystem, error) {
	wanted, _ := fileSystemNamed(name)
	if mayFormat {
		if err := d.formatIfBlank(wanted); err != nil {
			return nil, err
		}
	}
	found, err := mounter.GetDiskFormat(d.path)
	if err != nil {
		return nil, err
	}
	if system, err := fileSystemNamed(found); found != "" && err == nil && (name == "" || system == wanted) {
		return system, nil
	} else if found == "" {
		found = "no file system"
	}
	return nil, status.Errorf(codes.FailedPrecondition, "the disk %s has %s instead of %s, and only a new claim's blank "+
		"disk is formatted; repair or format it on the worker, or correct fsType", d.serial, found, wanted.name)
}

func (d *disk) formatIfBlank(system *fileSystem) error {
	file, err := os.OpenFile(d.path, os.O_RDWR|os.O_SYNC, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	offset, sector, marked := d.bytes-markerFromEnd, make([]byte, sectorBytes), make([]byte, sectorBytes)
	copy(marked, marker+d.serial)
	if _, err := file.ReadAt(sector, offset); err != nil {
		return err
	}
	if !bytes.Equal(sector, marked) {
		if isBlank, err := d.isBlank(file); err != nil || !isBlank {
			return err
		} else if _, err := file.WriteAt(marked, offset); err != nil {
			return err
		}
	}
	if err := run(system.make(d, offset/1024)...); err != nil {
		return err
	} else if err := file.Sync(); err != nil {
		return err
	}
	_, err = file.WriteAt(make([]byte, sectorBytes), offset)
	return err
}

func (d *disk) isBlank(file *os.File) (bool, error) {
	type extent struct{ offset, bytes int64 }
	if d.bytes < blankEndBytes {
		return false, nil
	}
	extents := []extent{{0, sectorBytes}, {0, blankEndBytes}, {d.bytes - blankEndBytes, blankEndBytes}}
	for i := int64(1); i <= blankSamplesMax && i*blankStrideBytes < d.bytes; i++ {
		extents = append(extents, extent{i * blankStrideBytes, sectorBytes})
	}
	for _, e := range extents {
		content := make([]byte, e.bytes)
		if _, err := file.ReadAt(content, e.offset); err != nil || bytes.Count(content, []byte{0}) != len(content) {
			return false, err
		}
	}
	return true, nil
}

// SPDX-License-Identifier: Apache-2.0

// CSI's calls on volumes. Each reads the state from the kernel, so the plugin can be restarted at any time.

package main

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"log"
	"os"
	"slices"
	"strings"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	mount "k8s.io/mount-utils"
	utilexec "k8s.io/utils/exec"
)

var mounter = mount.NewSafeFormatAndMount(&mount.Mounter{}, utilexec.New())

// mounted describes what is mounted at a path: a file system, or a device's node.
type mounted struct {
	device  uint64
	isBlock bool
	stats   unix.Statfs_t
}

func (m *mounted) isReadOnly() bool { return m.stats.Flags&unix.ST_RDONLY != 0 }

// fileSystem returns nil for an unsupported one.
func (m *mounted) fileSystem() *fileSystem {
	return find(fileSystems, func(f *fileSystem) bool { return f.magic == int64(m.stats.Type) })
}

// mountAt returns nil if the path is not a mount point. It does not touch the disk, which may be gone.
func mountAt(path string) (*mounted, error) {
	var x unix.Statx_t
	if err := unix.Statx(unix.AT_FDCWD, path, unix.AT_SYMLINK_NOFOLLOW, unix.STATX_TYPE, &x); err == unix.ENOENT {
		return nil, nil
	} else if err != nil {
		return nil, &fs.PathError{Op: "statx", Path: path, Err: err}
	} else if x.Attributes_mask&unix.STATX_ATTR_MOUNT_ROOT == 0 {
		return nil, errors.New("the kernel does not report mount points; use Linux 5.12 or later")
	} else if x.Attributes&unix.STATX_ATTR_MOUNT_ROOT == 0 {
		return nil, nil
	}
	m := &mounted{device: unix.Mkdev(x.Dev_major, x.Dev_minor), isBlock: x.Mode&unix.S_IFMT == unix.S_IFBLK}
	if m.isBlock {
		m.device = unix.Mkdev(x.Rdev_major, x.Rdev_minor)
	}
	return m, unix.Statfs(path, &m.stats)
}

// checkCapability returns an error with the code if the plugin does not support the capability.
func checkCapability(c *csi.VolumeCapability, code codes.Code) error {
	if mode := c.GetAccessMode().GetMode(); c.GetAccessMode() == nil || c.GetAccessType() == nil {
		return status.Error(codes.InvalidArgument, "a volume capability with an access type and mode is required")
	} else if mode != csi.VolumeCapability_AccessMode_SINGLE_NODE_WRITER &&
		mode != csi.VolumeCapability_AccessMode_SINGLE_NODE_READER_ONLY {
		return status.Error(code, "a Kedge volume is attached to one Node at a time; use ReadWriteOnce")
	} else if _, err := fileSystemNamed(c.GetMount().GetFsType()); err != nil {
		return status.Error(code, err.Error())
	}
	return nil
}

func wantsReadOnly(c *csi.VolumeCapability) bool {
	flags := strings.Join(c.GetMount().GetMountFlags(), ",")
	return c.GetAccessMode().GetMode() == csi.VolumeCapability_AccessMode_SINGLE_NODE_READER_ONLY ||
		slices.Contains(strings.Split(flags, ","), "ro")
}

// matches reports whether m is what mounting the disk with the capability would give.
func (m *mounted) matches(d *disk, c *csi.VolumeCapability, isReadOnly bool) bool {
	if m.device != d.number || m.isBlock || c.GetMount() == nil {
		return m.device == d.number && m.isBlock == (c.GetMount() == nil)
	}
	wanted, _ := fileSystemNamed(c.GetMount().GetFsType())
	return m.isReadOnly() == isReadOnly && (c.GetMount().GetFsType() == "" || int64(m.stats.Type) == wanted.magic)
}

func incompatible(path string) error {
	return status.Errorf(codes.AlreadyExists, "%s has another volume or other options; recreate the pod", path)
}

func (p *plugin) NodeStageVolume(_ context.Context, r *csi.NodeStageVolumeRequest) (*csi.NodeStageVolumeResponse, error) {
	c := r.VolumeCapability
	if err := checkCapability(c, codes.FailedPrecondition); err != nil {
		return nil, err
	}
	d, err := p.diskOf(r.VolumeId, r.PublishContext)
	if err != nil {
		return nil, err
	}
	m, err := mountAt(r.StagingTargetPath)
	if err != nil {
		return nil, err
	} else if m != nil && !m.matches(d, c, wantsReadOnly(c)) {
		return nil, incompatible(r.StagingTargetPath)
	} else if m != nil || c.GetBlock() != nil {
		d.fill(r.StagingTargetPath)
		return &csi.NodeStageVolumeResponse{}, nil
	}
	mayFormat := r.VolumeContext[attributeFormat] == "true" && !wantsReadOnly(c)
	system, err := d.prepare(c.GetMount().GetFsType(), mayFormat)
	if err != nil {
		return nil, err
	}
	options := append([]string{system.options}, c.GetMount().GetMountFlags()...)
	if wantsReadOnly(c) {
		options = append(options, "ro")
	} else if err := system.check(d); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(r.StagingTargetPath, 0o750); err != nil {
		return nil, err
	}
	if err := mounter.MountSensitiveWithoutSystemd(d.path, r.StagingTargetPath, system.name, options, nil); err != nil {
		return nil, err
	}
	d.fill(r.StagingTargetPath)
	return &csi.NodeStageVolumeResponse{}, nil
}

func (d *disk) grow(path string) error {
	_, err := mount.NewResizeFs(mounter.Exec).Resize(d.path, path)
	return err
}

// fill grows a file system whose disk has grown without the kubelet's knowledge, as after a restore. A failure must not
// keep a pod from its data.
func (d *disk) fill(path string) {
	m, err := mountAt(path)
	if err != nil || m == nil || m.isBlock || m.isReadOnly() {
		return
	}
	if system := m.fileSystem(); system != nil && !system.fills(d) {
		if err := d.grow(path); err != nil {
			log.Printf("cannot grow the file system of the disk %s, ignoring: %v", d.serial, err)
		}
	}
}

// NodeUnstageVolume needs neither the disk nor a working file system. The kubelet removes the directory.
func (p *plugin) NodeUnstageVolume(_ context.Context, r *csi.NodeUnstageVolumeRequest) (*csi.NodeUnstageVolumeResponse, error) {
	isMounted, err := mounter.IsMountPoint(r.StagingTargetPath)
	if isMounted || mount.IsCorruptedMnt(err) {
		err = mounter.Unmount(r.StagingTargetPath)
	} else if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return &csi.NodeUnstageVolumeResponse{}, err
}

func (p *plugin) NodePublishVolume(_ context.Context, r *csi.NodePublishVolumeRequest) (*csi.NodePublishVolumeResponse, error) {
	c := r.VolumeCapability
	if err := checkCapability(c, codes.FailedPrecondition); err != nil {
		return nil, err
	}
	isReadOnly := r.Readonly || wantsReadOnly(c)
	if r.StagingTargetPath == "" {
		return nil, status.Error(codes.FailedPrecondition, "the staging path is required")
	} else if isReadOnly && c.GetBlock() != nil {
		return nil, status.Error(codes.FailedPrecondition, "a block volume cannot be read-only; remove readOnly")
	}
	d, err := p.diskOf(r.VolumeId, r.PublishContext)
	if err != nil {
		return nil, err
	}
	if m, err := mountAt(r.TargetPath); err != nil || m != nil && m.matches(d, c, isReadOnly) {
		return &csi.NodePublishVolumeResponse{}, err
	} else if m != nil {
		return nil, incompatible(r.TargetPath)
	} else if c.GetBlock() != nil {
		if err := os.WriteFile(r.TargetPath, nil, 0o600); err != nil {
			return nil, err
		}
		return &csi.NodePublishVolumeResponse{}, bind(d.path, r.TargetPath, false)
	}
	// Otherwise the pod would write to the worker's own disk.
	if m, err := mountAt(r.StagingTargetPath); err != nil {
		return nil, err
	} else if m == nil || m.device != d.number {
		return nil, status.Errorf(codes.FailedPrecondition, "the volume is not staged at %s", r.StagingTargetPath)
	} else if err := os.MkdirAll(r.TargetPath, 0o750); err != nil {
		return nil, err
	}
	return &csi.NodePublishVolumeResponse{}, bind(r.StagingTargetPath, r.TargetPath, isReadOnly)
}

// bind makes the mount read-only before it appears. With mount-utils, an interruption would leave it writable.
func bind(source, target string, isReadOnly bool) error {
	tree, err := unix.OpenTree(unix.AT_FDCWD, source, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return &fs.PathError{Op: "open_tree", Path: source, Err: err}
	}
	defer unix.Close(tree)
	if isReadOnly {
		err = unix.MountSetattr(tree, "", unix.AT_EMPTY_PATH, &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY})
	}
	if err == nil {
		const fromDescriptor = 0x4 // MOVE_MOUNT_F_EMPTY_PATH
		err = unix.MoveMount(tree, "", unix.AT_FDCWD, target, fromDescriptor)
	}
	if err != nil {
		return &fs.PathError{Op: "mount", Path: target, Err: err}
	}
	return nil
}

func (p *plugin) NodeUnpublishVolume(_ context.Context, r *csi.NodeUnpublishVolumeRequest) (*csi.NodeUnpublishVolumeResponse, error) {
	return &csi.NodeUnpublishVolumeResponse{}, mount.CleanupMountPoint(r.TargetPath, mounter, true)
}

// volumeAt serves the calls that lack a publish context. It goes by the path, because the ID does not tell the serial
// number of a volume that has a long name or has replaced another.
func (p *plugin) volumeAt(id, path string) (*mounted, *disk, error) {
	m, err := mountAt(path)
	if err != nil {
		return nil, nil, status.Error(codes.Internal, err.Error())
	}
	d := find(p.disks(), func(d *disk) bool { return m != nil && d.number == m.device })
	if d == nil {
		return nil, nil, status.Errorf(codes.NotFound, "the volume %s is not mounted at %s", id, path)
	}
	return m, d, nil
}

func (p *plugin) NodeGetVolumeStats(_ context.Context, r *csi.NodeGetVolumeStatsRequest) (*csi.NodeGetVolumeStatsResponse, error) {
	m, d, err := p.volumeAt(r.VolumeId, r.VolumePath)
	if err != nil {
		return nil, err
	} else if m.isBlock {
		return &csi.NodeGetVolumeStatsResponse{Usage: []*csi.VolumeUsage{{Unit: csi.VolumeUsage_BYTES, Total: d.bytes}}}, nil
	}
	s, block := &m.stats, int64(m.stats.Bsize)
	return &csi.NodeGetVolumeStatsResponse{Usage: []*csi.VolumeUsage{
		{Unit: csi.VolumeUsage_BYTES, Available: int64(s.Bavail) * block, Total: int64(s.Blocks) * block,
			Used: int64(s.Blocks-s.Bfree) * block},
		{Unit: csi.VolumeUsage_INODES, Available: int64(s.Ffree), Total: int64(s.Files), Used: int64(s.Files - s.Ffree)},
	}}, nil
}

func (p *plugin) NodeExpandVolume(_ context.Context, r *csi.NodeExpandVolumeRequest) (*csi.NodeExpandVolumeResponse, error) {
	if r.VolumeCapability != nil {
		if err := checkCapability(r.VolumeCapability, codes.InvalidArgument); err != nil {
			return nil, err
		}
	}
	m, d, err := p.volumeAt(r.VolumeId, r.VolumePath)
	switch c := r.CapacityRange; {
	case err != nil:
		return nil, err
	case c != nil && c.LimitBytes != 0 && d.bytes > c.LimitBytes:
		return nil, status.Errorf(codes.OutOfRange, "the disk has %d bytes, and cannot shrink", d.bytes)
	case c != nil && d.bytes < c.RequiredBytes: // the kubelet would not repeat the call soon after OutOfRange
		return nil, status.Errorf(codes.Unavailable, "the disk still has only %d bytes", d.bytes)
	case m.isBlock:
		return &csi.NodeExpandVolumeResponse{CapacityBytes: d.bytes}, nil
	}
	if m.fileSystem() == nil {
		return nil, status.Errorf(codes.InvalidArgument, "%s has neither ext4 nor xfs", r.VolumePath)
	}
	err = d.grow(cmp.Or(r.StagingTargetPath, r.VolumePath)) // a pod's mount may be read-only
	return &csi.NodeExpandVolumeResponse{CapacityBytes: d.bytes}, err
}

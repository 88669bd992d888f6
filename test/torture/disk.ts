/**
 * A separate disk for one process: a file system in an image file. It can be filled, and its power can be
 * cut. A power cut shuts the file system down without flushing its journal, and mounts it again. As on a real
 * machine, all unsynced data and directory changes are lost, including those of the store's files. This needs
 * root, loop devices, ext4, and perl for a system call that no shell offers.
 */
import { spawnSync } from 'node:child_process'
import {
  closeSync,
  fsyncSync,
  mkdirSync,
  openSync,
  readdirSync,
  rmSync,
  statfsSync,
  statSync,
  truncateSync,
  unlinkSync,
} from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Rng } from '../../workbench/sim/kernel/rng.ts'
import { runSystemCommand } from './system-command.ts'

/** The file is sparse: it takes only the space that is written to. */
const DISK_BYTES = 1024 ** 3
const BALLAST = 'lost+found/ballast'
/**
 * A Perl script that stops a file system as a power cut would. It calls the ioctl EXT4_IOC_SHUTDOWN with
 * EXT4_GOING_FLAGS_NOLOGFLUSH, so nothing more is written.
 */
const SHUT_DOWN =
  'my $f = pack("L", 2); open(F, "<", $ARGV[0]) or die "$!\\n"; ioctl(F, 0x8004587d, $f) or die "$!\\n"'

/** The number of the `sync_file_range` system call, by CPU architecture. */
const SYNC_FILE_RANGE: Readonly<Record<string, number>> = { x64: 277, arm64: 84 }
const RANGE_BYTES = 16 * 1024
/**
 * Before a power cut, random blocks of unsynced data are written to the disk. They are chosen among the last
 * `RANGES_MAX` blocks of each file, because a log has its unsynced records at its end, and among the first.
 */
const RANGES_MAX = 256
const WRITE_RANGES = `my $call = shift @ARGV;
while (@ARGV) { my ($file, $at) = splice(@ARGV, 0, 2); open(F, "<", $file) or next; syscall($call, fileno(F), int($at), ${RANGE_BYTES}, 7); close(F) }`
/**
 * A file that we write to test the disk and to force a journal commit. It is in `lost+found`, so that it does
 * not disturb the process that uses the disk.
 */
const PROBE = 'lost+found/probe'
const REMOUNTS_MAX = 40

function syncFile(file: string): void {
  const fd = openSync(file, 'w')
  fsyncSync(fd)
  closeSync(fd)
}

export class FaultableDisk {
  /** Path at which the disk is mounted. */
  readonly path: string
  readonly #image: string
  readonly #cleanUp = () => {
    spawnSync('umount', ['-l', this.path])
  }

  private constructor(path: string, image: string) {
    this.path = path
    this.#image = image
  }

  /**
   * Creates a file system in the file `image`, and mounts it at `path`.
   *
   * @throws if this machine does not allow that. The message has the reason.
   */
  static async open(path: string, image: string, bytes = DISK_BYTES): Promise<FaultableDisk> {
    if (process.platform !== 'linux') throw new Error('loop devices are Linux')
    if (process.getuid?.() !== 0) throw new Error('only root may mount')
    mkdirSync(path, { recursive: true })
    closeSync(openSync(image, 'wx'))
    truncateSync(image, bytes)
    await runSystemCommand('mkfs.ext4', ['-q', '-F', '-m', '0', '-J', 'size=8', image])
    const disk = new FaultableDisk(path, image)
    await disk.#mount()
    process.on('exit', disk.#cleanUp)
    return disk
  }

  async #mount(): Promise<void> {
    await runSystemCommand('mount', ['-o', 'loop', this.#image, this.path])
  }

  /** Makes the disk full, by writing a filler file that takes all free blocks. */
  async fill(): Promise<void> {
    const ballast = join(this.path, BALLAST)
    const { bavail, bsize } = statfsSync(this.path)
    let blocks = bavail
    let bytes = 0
    for (let tries = 0; blocks > 0 && tries < 64; tries++) {
      const wanted = bytes + blocks * bsize
      const took = await runSystemCommand('fallocate', ['-l', String(wanted), ballast]).then(
        () => true,
        () => false,
      )
      if (took) bytes = wanted
      else blocks = Math.floor(blocks / 2)
      if (took) blocks = Math.min(blocks, Number(statfsSync(this.path).bavail))
    }
  }

  /**
   * Frees the space that `fill` took. The deletion is synced, so that a power cut right afterwards does not
   * bring the filler file back.
   */
  free(): void {
    rmSync(join(this.path, BALLAST), { force: true })
    syncFile(join(this.path, PROBE)) // forces ext4 to sync the deletion too
  }

  /**
   * Simulates a power cut, which loses the unsynced data. Kill the disk's process first: no file may be open.
   * A real kernel may already have written any part of the unsynced data, in any order. To imitate that, a
   * random part is written first if `rng` is given.
   */
  async cutPower(rng: Rng | null = null): Promise<void> {
    if (rng !== null) await this.#writeSome(rng)
    await runSystemCommand('perl', ['-e', SHUT_DOWN, this.path])
    await runSystemCommand('umount', [this.path])
    for (let tries = 0; ; tries++) {
      await this.#mount()
      if (this.#isWell() || tries >= REMOUNTS_MAX) return
      // Linux has mounted the old, shut-down instance of the file system again, because it was still in use.
      // Any process that is just starting can cause that for some milliseconds. So unmount and try again.
      await runSystemCommand('umount', [this.path])
      await sleep(50)
    }
  }

  #isWell(): boolean {
    try {
      closeSync(openSync(join(this.path, PROBE), 'w'))
      return true
    } catch {
      return false
    }
  }

  async #writeSome(rng: Rng): Promise<void> {
    const number = SYNC_FILE_RANGE[process.arch]
    if (number === undefined) return
    const files = readdirSync(this.path, { recursive: true, withFileTypes: true })
    const ranges: string[] = []
    for (const file of files.filter((each) => each.isFile())) {
      const path = join(file.parentPath, file.name)
      const blocks = Math.ceil(statSync(path).size / RANGE_BYTES)
      const share = rng.pick([0, 0.2, 0.8])
      for (let block = 0; block < blocks; block++)
        if ((block < RANGES_MAX || block >= blocks - RANGES_MAX) && rng.chance(share))
          ranges.push(path, String(block * RANGE_BYTES))
    }
    await runSystemCommand('perl', ['-e', WRITE_RANGES, String(number), ...ranges])
    // Half of the time, force a commit of ext4's journal, so that the names and lengths of all files survive.
    if (rng.chance(0.5)) syncFile(join(this.path, PROBE))
  }

  async close(): Promise<void> {
    process.off('exit', this.#cleanUp)
    await runSystemCommand('umount', [this.path]).catch(() => this.#cleanUp())
    unlinkSync(this.#image)
  }
}

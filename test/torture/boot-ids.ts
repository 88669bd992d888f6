/**
 * Gives each process its own Linux boot id, so that a simulated power cut can change it. The storage engine
 * LMDB reads that id after a crash. If the id is unchanged, LMDB trusts its newest commit. If it has changed,
 * LMDB trusts only flushed data.
 *
 * To get its own id, each process runs in its own mount namespace. The disks of the other processes are
 * unmounted there, because the namespace would otherwise keep them mounted during their power cuts.
 */
import { randomUUID } from 'node:crypto'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { runSystemCommand } from './system-command.ts'

const BOOT_ID = '/proc/sys/kernel/random/boot_id'
/**
 * A shell script. $1 is the file with the boot id, $2 is the disk to keep, and the program follows. All other
 * loop devices are unmounted, including those of another torture run.
 */
const ENTER = `boot=$1; own=$2; shift 2
while read -r device path rest; do
  case $device in /dev/loop*) [ "$path" = "$own" ] || umount "$path" 2>/dev/null;; esac
done < /proc/self/mounts
mount --bind "$boot" ${BOOT_ID} || exit 1
exec "$@"`

export class BootIds {
  readonly #directory: string
  readonly #disks: ReadonlyMap<string, string>

  /**
   * @param disks - the path at which the disk of each process is mounted.
   * @throws this machine does not allow it. The message has the reason.
   */
  static async open(directory: string, disks: ReadonlyMap<string, string>): Promise<BootIds> {
    mkdirSync(directory, { recursive: true })
    const ids = new BootIds(directory, disks)
    for (const name of disks.keys()) ids.reboot(name)
    const [name = ''] = disks.keys()
    const [program = '', ...words] = [...ids.launcher(name), 'cat', BOOT_ID]
    await runSystemCommand(program, words)
    return ids
  }

  private constructor(directory: string, disks: ReadonlyMap<string, string>) {
    this.#directory = directory
    this.#disks = disks
  }

  #file(name: string): string {
    return join(this.#directory, name)
  }

  /** Changes the boot id, so that at its next start the process believes that the machine has rebooted. */
  reboot(name: string): void {
    writeFileSync(this.#file(name), `${randomUUID()}\n`)
  }

  /** The command that starts a program under the boot id of its process. */
  launcher(name: string): string[] {
    const own = this.#disks.get(name) ?? ''
    return ['unshare', '-m', '--propagation', 'private', 'sh', '-c', ENTER, 'sh', this.#file(name), own]
  }
}

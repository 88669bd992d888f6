import { execFile } from 'node:child_process'

/**
 * Runs a system program until it exits.
 *
 * @returns its output.
 * @throws if the program fails. The message includes its error output.
 */
export function runSystemCommand(program: string, args: readonly string[]): Promise<string> {
  return new Promise((resolve, reject) => {
    execFile(program, args, { encoding: 'utf8', timeout: 20_000 }, (error, stdout, stderr) => {
      if (error === null) return resolve(stdout)
      const complaint = stderr.trim().split('\n')[0] ?? ''
      reject(
        new Error(`${program} ${args.join(' ')}: ${complaint === '' ? error.message : complaint}`, {
          cause: error,
        }),
      )
    })
  })
}

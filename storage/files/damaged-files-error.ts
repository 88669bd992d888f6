/** The files of a process have lost something that it had stored, so it cannot start from them. */
export class DamagedFilesError extends Error {
  /** Says what was found and where, without the advice that `message` adds. */
  readonly finding: string

  constructor(finding: string, advice: string) {
    super(`${finding}. ${advice}`)
    this.finding = finding
  }
}

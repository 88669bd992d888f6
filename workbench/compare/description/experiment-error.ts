/**
 * An experiment that cannot run as it is described. The message names the setting, and says what to change.
 */
export class ExperimentError extends Error {
  constructor(message: string) {
    super(message)
    this.name = 'ExperimentError'
  }
}

/**
 * The state of the model as an array of numbers. A `StateVariable` is a variable that is stored at one
 * position of the array.
 */
export class StateVector {
  row = new Int32Array(0)

  /** Adds a cell to the row. */
  add(value = 0): StateVariable {
    this.row = Int32Array.of(...this.row, value)
    return new StateVariable(this, this.row.length - 1)
  }
}

export class StateVariable {
  readonly #cells: StateVector
  readonly #index: number

  constructor(cells: StateVector, index: number) {
    this.#cells = cells
    this.#index = index
  }

  get value(): number {
    return this.#cells.row[this.#index] ?? 0
  }

  set value(value: number) {
    this.#cells.row[this.#index] = value
  }
}

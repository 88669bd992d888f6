/**
 * The state of the model as an array of numbers. A `Cell` is a variable that is stored at one position of the
 * array.
 */
export class Cells {
  row = new Int32Array(0)

  /** Adds a cell to the row. */
  add(value = 0): Cell {
    this.row = Int32Array.of(...this.row, value)
    return new Cell(this, this.row.length - 1)
  }
}

export class Cell {
  readonly #cells: Cells
  readonly #index: number

  constructor(cells: Cells, index: number) {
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

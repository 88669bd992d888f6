/**
 * Converts the rows of a snapshot's page for release 0.5.0, which knows no runs. It has a list of items
 * without checksums in their place.
 */
import { RowRun } from '../rows/row-run.ts'
import { readStoredItem, writeStoredItem } from './command-fields.ts'
import type { FieldReader } from './field-reader.ts'
import type { FieldWriter } from './field-writer.ts'

/** The kind of message with which 0.5.0 sends a `snapshot-page`. */
export const RELEASE_0_5_PAGE_KIND = 8

export const writeRunAsItems = (to: FieldWriter, rows: RowRun): void => to.list([...rows], writeStoredItem)

export const readItemsAsRun = (reader: FieldReader): RowRun =>
  RowRun.decode(RowRun.of(reader.list(readStoredItem)).bytes)

/** The source of an argument's values. Squall draws them when it generates a plan. */
export interface Generator<T> {
  readonly declaration: unknown;
  /** Only carries the type. */
  readonly example?: T;
}
/** An integer that no other argument of the run has. Explanations find it in messages and logs. */
export function unique(): Generator<number>;
/** One of these JSON values. */
export function choice<T>(values: Iterable<T>): Generator<T>;
/** An integer between two inclusive bounds. */
export function integer(min: number, max: number): Generator<number>;
/** The result of a recent successful call of another operation, by any client. */
export function resultOf<T = any>(operation: string): Generator<T>;
/** An argument of a recent successful call of another operation, by any client. */
export function argumentOf<T = any>(operation: string, argument: string): Generator<T>;

/** The operation definitely had no effect, and the connection is still usable. */
export class Fail extends Error {}
/** Throw this from a model's `step` to say why an operation is illegal. */
export class Illegal extends Error {}

/** One call of an operation. An integer beyond 2^53 is a `bigint`, and any other number a `number`. */
export interface Operation {
  readonly function: string;
  readonly args: Record<string, any>;
  /** `ok`: the operation completed. `fail`: it definitely had no effect. `info`: it is indeterminate. */
  readonly outcome: "ok" | "fail" | "info";
  /** The caller, which runs one operation at a time. */
  readonly process: number;
  /** Simulated times, which only final checks get. An indeterminate operation has no end. */
  readonly startMs: number | null;
  readonly endMs: number | null;
  /** The returned value. Throws unless the outcome is `ok`. */
  readonly result: any;
  /** Returns true if the result deeply equals `value`. Always true for an indeterminate operation. */
  returned(value: unknown): boolean;
}

/** All operations of a run, in the order in which they started. The methods select by name, or all if none is given. */
export interface History extends Iterable<Operation> {
  readonly length: number;
  ok(...operations: string[]): Operation[];
  fail(...operations: string[]): Operation[];
  info(...operations: string[]): Operation[];
}

/** A sequential model, against which the operations are checked for linearizability. A state is plain data. */
export interface Model<State> {
  initial(): State;
  /** A generator function that yields each possible next state, or nothing if the operation is illegal. */
  step(state: State, operation: Operation): Iterable<State>;
  partition?(operation: Operation): unknown;
  isReadOnly?(operation: Operation): boolean;
}

export interface OperationOptions<Args> {
  args?: { [Name in keyof Args]: Generator<Args[Name]> };
  /** The relative frequency, 3 by default. */
  weight?: number;
  readOnly?: boolean;
}

/**
 * Connects before the first operation, and reconnects after an error. For a built-in workload, a subclass has a method
 * for each of its functions, such as `append` and `readList`.
 */
export class Client<Connection = any> {
  /** The result of `connect`. */
  connection: Connection;
  /** Override this to open a connection. */
  connect(): Connection | Promise<Connection>;
  /** Closes the connection after an error. */
  close(): unknown;
  /** Override this to return true if an operation that threw the error definitely had no effect. */
  isRejection(error: unknown): boolean;

  /** Declares a function that runs before all operations and faults. It is retried until it succeeds once. */
  setup(body: () => unknown): void;
  /** Declares something that a user of the application does. */
  operation(name: string, body: () => unknown): void;
  operation<Args>(name: string, options: OperationOptions<Args>, body: (args: Args) => unknown): void;
  /** Declares assertions that hold at any time, even during faults and while other clients are active. */
  invariant(name: string, body: () => void | Promise<void>): void;
  invariant(name: string, options: { weight?: number }, body: () => void | Promise<void>): void;
  /** Declares assertions that hold at most `withinS` seconds (30 by default) after the recovery, and keep holding. */
  finalCheck(name: string, body: (history: History) => void | Promise<void>): void;
  finalCheck(name: string, options: { withinS?: number }, body: (history: History) => void | Promise<void>): void;
  /** Executes operations read from stdin. Redirects stdout to stderr, which goes to the log. */
  serve<State>(model?: Model<State>): Promise<void>;
}

/** A complete HTTP response. */
export interface Response {
  readonly status: number;
  readonly headers: Record<string, string | string[] | undefined>;
  readonly body: Uint8Array;
  readonly text: string;
  json(): any;
}

/** The response has a status of 400 or more, which the request did not allow. */
export class HttpError extends Error {
  constructor(request: string, response: Response);
  readonly response: Response;
}

export interface RequestOptions {
  json?: unknown;
  form?: Record<string, string>;
  body?: string | Uint8Array;
  headers?: Record<string, string>;
  /** The statuses of 400 or more that are not errors. */
  allow?: number[];
}

/**
 * Sends each request on a new connection, and neither retries it nor follows redirects.
 *
 * After an error, an operation has failed if each of its requests was a GET or HEAD, could not connect, or got a 4xx
 * status. Otherwise it is indeterminate. If it also changes data without HTTP, use `Client` instead.
 */
export class HttpClient extends Client {
  /** Takes an address such as `api:8080`, and the headers for every request. */
  constructor(address: string, headers?: Record<string, string>);
  address: string;
  headers: Record<string, string>;
  get(path: string, options?: RequestOptions): Promise<Response>;
  post(path: string, options?: RequestOptions): Promise<Response>;
  put(path: string, options?: RequestOptions): Promise<Response>;
  request(method: string, path: string, options?: RequestOptions): Promise<Response>;
}
